-- A table of PostgreSQL that only lets writers in whose token is not stale: see "A trigger" in docs/concepts/fencing.md. It needs the table
-- fence of that page. Here reports is the name of the table and of the lock that protects it.

-- take_fence is called once in each transaction, before the first write.
CREATE FUNCTION take_fence(lock text, mine bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	INSERT INTO fence AS f (resource, token) VALUES (lock, mine)
		ON CONFLICT (resource) DO UPDATE SET token = EXCLUDED.token WHERE f.token <= EXCLUDED.token;
	IF NOT FOUND THEN
		RAISE EXCEPTION 'the token % of the lock % is stale', mine, lock USING ERRCODE = 'DD001';
	END IF;
	PERFORM set_config('doubledutch.fence_' || encode(convert_to(lock, 'UTF8'), 'hex'), 'taken', true);
END $$;

CREATE FUNCTION demand_fence() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	IF current_setting('doubledutch.fence_' || encode(convert_to(TG_ARGV[0], 'UTF8'), 'hex'), true) IS DISTINCT FROM 'taken' THEN
		RAISE EXCEPTION 'call take_fence(%, your token) before you write to %', quote_literal(TG_ARGV[0]), TG_TABLE_NAME
			USING ERRCODE = 'DD000';
	END IF;
	RETURN NULL;
END $$;

CREATE TRIGGER fenced BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON reports
	FOR EACH STATEMENT EXECUTE FUNCTION demand_fence('reports');
