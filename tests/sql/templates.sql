# Dates and times that are read by a template.
SELECT to_date('2023 366', 'YYYY DDD')

SELECT to_date('2024 366', 'YYYY DDD')

SELECT to_date('20241', 'YYYYMMDD')

SELECT to_date('2024-05-Feb-03', 'YYYY-MM-Mon-DD')

SELECT to_date('-100-06-01', 'YYYY-MM-DD')

SELECT to_date('100 BC', 'YYYY BC')

SELECT to_date('2024 10 3', 'IYYY IW ID')

SELECT to_date('2024 70', 'IYYY IDDD')

SELECT to_date('2024 10', 'YYYY WW')

SELECT to_date('2024 10 3', 'YYYY IW DD')

SELECT to_date('21 24', 'CC YY')

SELECT to_date('2,024 XI', 'Y,YYY RM')

SELECT to_date('2460000', 'J')

SELECT to_date('100', 'DDD')

SELECT to_date('2024-02-30', 'YYYY-MM-DD')

SELECT to_date('2024 Febx', 'YYYY Month')

SELECT to_date('2024x1', 'yyyymm')

SELECT to_date('3rd 5 99', 'DDth MM YY')

SELECT to_date('99999999999', 'YYYY')

SELECT to_timestamp('2024-01-01 00:00:00.129', 'YYYY-MM-DD HH24:MI:SS.FF2')

SELECT to_timestamp('2024-01-01 23:59:59.96', 'YYYY-MM-DD HH24:MI:SS.FF1')

SELECT to_timestamp('2024 1.5', 'YYYY SS.MS')

SELECT to_timestamp('2024 13:00', 'YYYY HH:MI')

SELECT to_timestamp('2024 12 PM -03:30', 'YYYY HH AM TZH:TZM')

SELECT to_timestamp('2024 +16', 'YYYY TZH')

SELECT to_timestamp('2024 UTC', 'YYYY TZ')

SELECT to_timestamp('2024  01', 'FXYYYY MM')

SELECT to_timestamp('2024 86400', 'YYYY SSSS')

SELECT interval '3 4' day to hour, interval '1 2 hours', interval '4' day to hour
