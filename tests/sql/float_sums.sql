# Aggregates of floats have the same last digits, for the same order of rows.

SELECT sum(0.1::float4), sum(0.1::float8), avg(0.1::float4), avg(0.1::float8) FROM generate_series(1, 1000)

SELECT sum(x ORDER BY g), avg(x ORDER BY g), var_pop(x ORDER BY g), var_samp(x ORDER BY g), stddev_pop(x ORDER BY g), stddev_samp(x ORDER BY g) FROM generate_series(1, 1000) g, LATERAL (VALUES (g / 7::float8 + 1e6, 1 / g::float8)) v (x, y) GROUP BY g % 9 ORDER BY g % 9

SELECT sum(y::float4 ORDER BY g), avg(y::float4 ORDER BY g), var_pop(y::float4 ORDER BY g), var_samp(y::float4 ORDER BY g), stddev_pop(y::float4 ORDER BY g), stddev_samp(y::float4 ORDER BY g) FROM generate_series(1, 1000) g, LATERAL (VALUES (g / 7::float8 + 1e6, 1 / g::float8)) v (x, y) GROUP BY g % 9 ORDER BY g % 9

SELECT corr(y, x ORDER BY g), covar_pop(y, x ORDER BY g), covar_samp(y, x ORDER BY g), regr_avgx(y, x ORDER BY g), regr_avgy(y, x ORDER BY g), regr_count(y, x ORDER BY g), regr_intercept(y, x ORDER BY g), regr_r2(y, x ORDER BY g), regr_slope(y, x ORDER BY g), regr_sxx(y, x ORDER BY g), regr_sxy(y, x ORDER BY g), regr_syy(y, x ORDER BY g) FROM generate_series(1, 1000) g, LATERAL (VALUES (g / 7::float8 + 1e6, 1 / g::float8)) v (x, y) GROUP BY g % 9 ORDER BY g % 9

SELECT sum(g * 0.1::float8) OVER w, stddev(g * 0.1::float8) OVER w, sum(0.1::float4) OVER (ORDER BY g) FROM generate_series(1, 20) g WINDOW w AS (ORDER BY g ROWS 4 PRECEDING) ORDER BY g

SELECT sum(x), avg(x), var_pop(x), var_samp(x), stddev_pop(x), stddev_samp(x) FROM unnest('{0.1,0.7}'::float8[]) x

SELECT corr(y, x), covar_pop(y, x), covar_samp(y, x), regr_avgx(y, x), regr_avgy(y, x), regr_count(y, x), regr_intercept(y, x), regr_r2(y, x), regr_slope(y, x), regr_sxx(y, x), regr_sxy(y, x), regr_syy(y, x) FROM unnest('{0.1,0.7}'::float8[], '{0.3,0.9,2}'::float8[]) v (x, y)

SELECT sum(x), avg(x), var_pop(x), var_samp(x), stddev_pop(x), stddev_samp(x) FROM unnest('{1e30,1,-1e30}'::float8[]) x

SELECT corr(y, x), covar_pop(y, x), covar_samp(y, x), regr_avgx(y, x), regr_avgy(y, x), regr_count(y, x), regr_intercept(y, x), regr_r2(y, x), regr_slope(y, x), regr_sxx(y, x), regr_sxy(y, x), regr_syy(y, x) FROM unnest('{1e30,1,-1e30}'::float8[], '{0.3,0.9,2}'::float8[]) v (x, y)

SELECT sum(x), avg(x), var_pop(x), var_samp(x), stddev_pop(x), stddev_samp(x) FROM unnest('{-0}'::float8[]) x

SELECT corr(y, x), covar_pop(y, x), covar_samp(y, x), regr_avgx(y, x), regr_avgy(y, x), regr_count(y, x), regr_intercept(y, x), regr_r2(y, x), regr_slope(y, x), regr_sxx(y, x), regr_sxy(y, x), regr_syy(y, x) FROM unnest('{-0}'::float8[], '{0.3,0.9,2}'::float8[]) v (x, y)

SELECT sum(x), avg(x), var_pop(x), var_samp(x), stddev_pop(x), stddev_samp(x) FROM unnest('{inf}'::float8[]) x

SELECT corr(y, x), covar_pop(y, x), covar_samp(y, x), regr_avgx(y, x), regr_avgy(y, x), regr_count(y, x), regr_intercept(y, x), regr_r2(y, x), regr_slope(y, x), regr_sxx(y, x), regr_sxy(y, x), regr_syy(y, x) FROM unnest('{inf}'::float8[], '{0.3,0.9,2}'::float8[]) v (x, y)

SELECT sum(x), avg(x), var_pop(x), var_samp(x), stddev_pop(x), stddev_samp(x) FROM unnest('{1,inf,2}'::float8[]) x

SELECT corr(y, x), covar_pop(y, x), covar_samp(y, x), regr_avgx(y, x), regr_avgy(y, x), regr_count(y, x), regr_intercept(y, x), regr_r2(y, x), regr_slope(y, x), regr_sxx(y, x), regr_sxy(y, x), regr_syy(y, x) FROM unnest('{1,inf,2}'::float8[], '{0.3,0.9,2}'::float8[]) v (x, y)

SELECT sum(x), avg(x), var_pop(x), var_samp(x), stddev_pop(x), stddev_samp(x) FROM unnest('{inf,-inf}'::float8[]) x

SELECT corr(y, x), covar_pop(y, x), covar_samp(y, x), regr_avgx(y, x), regr_avgy(y, x), regr_count(y, x), regr_intercept(y, x), regr_r2(y, x), regr_slope(y, x), regr_sxx(y, x), regr_sxy(y, x), regr_syy(y, x) FROM unnest('{inf,-inf}'::float8[], '{0.3,0.9,2}'::float8[]) v (x, y)

SELECT sum(x), avg(x), var_pop(x), var_samp(x), stddev_pop(x), stddev_samp(x) FROM unnest('{nan,1}'::float8[]) x

SELECT corr(y, x), covar_pop(y, x), covar_samp(y, x), regr_avgx(y, x), regr_avgy(y, x), regr_count(y, x), regr_intercept(y, x), regr_r2(y, x), regr_slope(y, x), regr_sxx(y, x), regr_sxy(y, x), regr_syy(y, x) FROM unnest('{nan,1}'::float8[], '{0.3,0.9,2}'::float8[]) v (x, y)

SELECT sum(x), avg(x), var_pop(x), var_samp(x), stddev_pop(x), stddev_samp(x) FROM unnest('{null}'::float8[]) x

SELECT corr(y, x), covar_pop(y, x), covar_samp(y, x), regr_avgx(y, x), regr_avgy(y, x), regr_count(y, x), regr_intercept(y, x), regr_r2(y, x), regr_slope(y, x), regr_sxx(y, x), regr_sxy(y, x), regr_syy(y, x) FROM unnest('{null}'::float8[], '{0.3,0.9,2}'::float8[]) v (x, y)

SELECT sum(x), avg(x), var_pop(x), var_samp(x), stddev_pop(x), stddev_samp(x) FROM unnest('{1e308,1e308,-1e308}'::float8[]) x

SELECT corr(y, x), covar_pop(y, x), covar_samp(y, x), regr_avgx(y, x), regr_avgy(y, x), regr_count(y, x), regr_intercept(y, x), regr_r2(y, x), regr_slope(y, x), regr_sxx(y, x), regr_sxy(y, x), regr_syy(y, x) FROM unnest('{1e308,1e308,-1e308}'::float8[], '{0.3,0.9,2}'::float8[]) v (x, y)

SELECT sum(x), avg(x), var_pop(x), var_samp(x), stddev_pop(x), stddev_samp(x) FROM unnest('{1e200,-1e200}'::float8[]) x

SELECT corr(y, x), covar_pop(y, x), covar_samp(y, x), regr_avgx(y, x), regr_avgy(y, x), regr_count(y, x), regr_intercept(y, x), regr_r2(y, x), regr_slope(y, x), regr_sxx(y, x), regr_sxy(y, x), regr_syy(y, x) FROM unnest('{1e200,-1e200}'::float8[], '{0.3,0.9,2}'::float8[]) v (x, y)

SELECT avg(x) FROM unnest('{1e200,-1e200}'::float8[]) x

SELECT sum(DISTINCT (1.0 / g)::float4) FROM generate_series(1, 300) g
