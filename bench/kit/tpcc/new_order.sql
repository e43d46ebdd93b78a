-- TPC-C's new order (clause 2.4), with the statements that `RowByRow` sends one at a time.
CREATE FUNCTION place_order(w int, d int, c int, suppliers int[], items int[], quantities int[])
RETURNS numeric LANGUAGE plpgsql AS $$
DECLARE
    buyer record;
    ware record;
    held record;
    o int;
    tax numeric;
    total numeric := 0;
BEGIN
    SELECT c_discount, c_last, c_credit, w_tax INTO STRICT buyer FROM customer, warehouse
    WHERE w_id = w AND c_w_id = w_id AND c_d_id = d AND c_id = c;
    SELECT d_next_o_id, d_tax INTO STRICT o, tax FROM district WHERE d_w_id = w AND d_id = d FOR UPDATE;
    UPDATE district SET d_next_o_id = o + 1 WHERE d_w_id = w AND d_id = d;
    INSERT INTO orders VALUES (w, d, o, c, now(), NULL, cardinality(items), (w = ALL (suppliers))::int);
    INSERT INTO new_order VALUES (w, d, o);
    FOR n IN 1..cardinality(items) LOOP
        SELECT i_price, i_name, i_data INTO STRICT ware FROM item WHERE i_id = items[n];
        SELECT s_quantity - quantities[n] AS rest, s_data,
               (ARRAY[s_dist_01, s_dist_02, s_dist_03, s_dist_04, s_dist_05,
                      s_dist_06, s_dist_07, s_dist_08, s_dist_09, s_dist_10])[d] AS info
        INTO STRICT held FROM stock WHERE s_w_id = suppliers[n] AND s_i_id = items[n] FOR UPDATE;
        UPDATE stock
        SET s_quantity = CASE WHEN held.rest >= 10 THEN held.rest ELSE held.rest + 91 END,
            s_ytd = s_ytd + quantities[n], s_order_cnt = s_order_cnt + 1,
            s_remote_cnt = s_remote_cnt + (suppliers[n] <> w)::int
        WHERE s_w_id = suppliers[n] AND s_i_id = items[n];
        INSERT INTO order_line
        VALUES (w, d, o, n, items[n], suppliers[n], NULL, quantities[n], quantities[n] * ware.i_price, held.info);
        total := total + quantities[n] * ware.i_price;
    END LOOP;
    RETURN total * (1 - buyer.c_discount) * (1 + buyer.w_tax + tax);
END $$;
