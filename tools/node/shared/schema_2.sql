-- The shared store, schema 2: messages have due times, and can be cancelled. What this file does not change is as
-- schema_1.sql has it. database.c runs it when a node connects to a store of schema 1.
--
-- It runs while nodes work, so nothing here reads or rewrites a table.
--
-- New tables and functions are in a schema of their own, and depend on nothing in `cx`. Else `pg_restore --clean` of
-- a dump of schema 1 would fail, because it could not drop `cx`. What such a restore leaves behind is dropped here.

DROP SCHEMA IF EXISTS cx2 CASCADE;
CREATE SCHEMA cx2;

-- The third place for a message, beside cx.waiting and cx.outcome. No take reads it.
CREATE TABLE cx2.delayed (
    seq bigint PRIMARY KEY,
    lane bigint NOT NULL,
    due_at bigint NOT NULL,
    attempts bigint NOT NULL DEFAULT 0,
    started_at bigint,
    error text,
    awaited_by text[]
) WITH (autovacuum_vacuum_scale_factor = 0.05, vacuum_truncate = false);
CREATE INDEX ON cx2.delayed (lane, due_at, seq);
CREATE INDEX ON cx2.delayed (lane, seq);

ALTER TABLE cx.lane
    ADD delayed bigint NOT NULL DEFAULT 0,
    ADD cancelled bigint NOT NULL DEFAULT 0,
    ADD due_at bigint;                  -- no delayed message is due earlier; NULL: there is none

ALTER TABLE cx.waiting ADD due_at bigint; -- in the future: it holds up its lane

-- A failed message has a negative done_at. So the index on done_at has two ranges, one for each retention, and a purge
-- reads only what it deletes. Those of schema 1 get their sign when a purge meets them.
ALTER TABLE cx.outcome
    ADD due_at bigint,
    DROP CONSTRAINT outcome_state_check,
    ADD CONSTRAINT outcome_state_check CHECK (state IN ('done', 'failed', 'cancelled')) NOT VALID;

ALTER TYPE cx.step ADD ATTRIBUTE due_at bigint, ADD ATTRIBUTE failed_amount bigint, ADD ATTRIBUTE in_order boolean;

-- ---- lanes

-- Adds to the count of a lane's delayed messages; cx.count must follow. first_due_at: of those that were added.
CREATE FUNCTION cx2.count_delayed(lane_id bigint, more bigint, first_due_at bigint DEFAULT NULL)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    UPDATE cx.lane SET delayed = delayed + more, due_at = CASE WHEN delayed + more > 0 THEN least(due_at, first_due_at) END
    WHERE id = lane_id AND more <> 0;
END $$;

-- A message that is in no place becomes queued in this lane, or delayed if it is not due at `at`.
CREATE FUNCTION cx2.enqueue(me text, its_seq bigint, lane_id bigint, its_due_at bigint, at bigint,
                            its_attempts bigint DEFAULT 0, its_error text DEFAULT NULL)
RETURNS TABLE (number bigint, body json) LANGUAGE plpgsql AS $$
BEGIN
    IF its_due_at > at THEN
        INSERT INTO cx2.delayed VALUES (its_seq, lane_id, its_due_at, its_attempts, NULL, its_error);
        PERFORM cx2.count_delayed(lane_id, 1, its_due_at);
    ELSE
        INSERT INTO cx.waiting (seq, lane, attempts, error, due_at) VALUES (its_seq, lane_id, its_attempts, its_error, its_due_at);
    END IF;
    RETURN QUERY SELECT * FROM cx.count(me, lane_id, (coalesce(its_due_at, 0) <= at)::integer);
END $$;

-- Takes a queued or delayed message out of its place, and out of the counts; cx.count must follow. No row: it is neither.
CREATE FUNCTION cx2.dequeue(its_seq bigint) RETURNS SETOF cx2.delayed LANGUAGE plpgsql AS $$
DECLARE
    gone cx2.delayed;
BEGIN
    DELETE FROM cx2.delayed WHERE seq = its_seq RETURNING * INTO gone;
    IF FOUND THEN
        PERFORM cx2.count_delayed(gone.lane, -1);
    ELSE
        DELETE FROM cx.waiting WHERE seq = its_seq AND taken_by IS NULL
        RETURNING seq, lane, due_at, attempts, started_at, error, awaited_by INTO gone;
        UPDATE cx.lane SET queued = queued - 1 WHERE id = gone.lane;
    END IF;
    RETURN QUERY SELECT gone.* WHERE gone.seq IS NOT NULL;
END $$;

-- Up to 1000 delayed messages that are due at `at` become queued, in each lane that this node holds for the agent.
CREATE FUNCTION cx2.promote(me text, its_agent text, at bigint) RETURNS TABLE (number bigint, body json) LANGUAGE plpgsql AS $$
DECLARE
    source cx.lane;
    promoted bigint;
    next_due_at bigint;
BEGIN
    FOR source IN SELECT * FROM cx.lane WHERE agent = its_agent AND home IN (me, '') LOOP
        CONTINUE WHEN source.holder <> me OR source.due_at IS NULL;
        -- The lower bound skips the index entries of those that were promoted before.
        WITH due AS (
            DELETE FROM cx2.delayed WHERE seq = ANY (ARRAY(
                SELECT seq FROM cx2.delayed WHERE lane = source.id AND due_at BETWEEN source.due_at AND at
                ORDER BY due_at, seq LIMIT 1000))
            RETURNING *)
        INSERT INTO cx.waiting (seq, lane, attempts, started_at, error, awaited_by, due_at)
        SELECT seq, lane, attempts, started_at, error, awaited_by, due_at FROM due;
        GET DIAGNOSTICS promoted = ROW_COUNT;
        next_due_at := (SELECT due_at FROM cx2.delayed WHERE lane = source.id AND due_at >= source.due_at ORDER BY due_at LIMIT 1);
        UPDATE cx.lane SET due_at = next_due_at, delayed = CASE WHEN next_due_at IS NULL THEN 0 ELSE delayed - promoted END,
            lost = lost + CASE WHEN next_due_at IS NULL THEN delayed - promoted ELSE 0 END
        WHERE id = source.id;
        RETURN QUERY SELECT * FROM cx.count(me, source.id, promoted);
    END LOOP;
END $$;

-- Up to 1000 delayed messages go to another lane, the earliest first.
CREATE FUNCTION cx2.move_delayed(me text, source_id bigint, target_id bigint)
RETURNS TABLE (number bigint, body json) LANGUAGE plpgsql AS $$
DECLARE
    since bigint := (SELECT due_at FROM cx.lane WHERE id = source_id);
    moved record;
BEGIN
    WITH changed AS (
        UPDATE cx2.delayed SET lane = target_id WHERE seq = ANY (ARRAY(
            SELECT seq FROM cx2.delayed WHERE lane = source_id AND due_at >= since ORDER BY due_at, seq LIMIT 1000))
        RETURNING due_at)
    SELECT count(*) AS messages, min(due_at) AS first_due_at, max(due_at) AS last_due_at INTO moved FROM changed;
    UPDATE cx.lane SET due_at = moved.last_due_at, lost = lost + CASE WHEN moved.messages = 0 THEN delayed ELSE 0 END,
        delayed = CASE WHEN moved.messages = 0 THEN 0 ELSE delayed END
    WHERE id = source_id;
    PERFORM cx2.count_delayed(source_id, -moved.messages), cx2.count_delayed(target_id, moved.messages, moved.first_due_at);
    RETURN QUERY SELECT * FROM cx.count(me, source_id, 0);
    RETURN QUERY SELECT * FROM cx.count(me, target_id, 0);
END $$;

-- The queued messages of the lanes that this node holds for an agent go to `target`, and some of the delayed ones.
CREATE OR REPLACE FUNCTION cx.gather(me text, target cx.lane) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    source cx.lane;
    moved bigint;
BEGIN
    FOR source IN SELECT * FROM cx.lane WHERE agent = target.agent AND home IN (me, '') LOOP
        CONTINUE WHEN source.id = target.id OR source.holder <> me;
        IF source.queued > 0 THEN
            UPDATE cx.waiting SET lane = target.id WHERE lane = source.id AND taken_by IS NULL;
            GET DIAGNOSTICS moved = ROW_COUNT;
            UPDATE cx.lane SET lost = lost + source.queued - moved WHERE id = source.id;
            RETURN QUERY SELECT * FROM cx.count(me, source.id, -source.queued);
            RETURN QUERY SELECT * FROM cx.count(me, target.id, moved);
        END IF;
        IF source.delayed > 0 THEN
            RETURN QUERY SELECT * FROM cx2.move_delayed(me, source.id, target.id);
        END IF;
    END LOOP;
END $$;

-- ---- messages

-- Where a message stands.
CREATE FUNCTION cx2.place(its_seq bigint) RETURNS TABLE (lane bigint, state text, node text, attempts bigint,
    started_at bigint, done_at bigint, due_at bigint, reply text, error text) LANGUAGE plpgsql STABLE ROWS 1 AS $$
BEGIN
    RETURN QUERY
    SELECT w.lane, CASE WHEN w.taken_by IS NULL THEN 'queued' ELSE 'in_flight' END, NULL, w.attempts, w.started_at,
        NULL::bigint, w.due_at, NULL, w.error
    FROM cx.waiting w WHERE seq = its_seq
    UNION ALL
    SELECT o.lane, o.state, o.node, o.attempts, o.started_at, abs(o.done_at), o.due_at, o.reply, o.error
    FROM cx.outcome o WHERE seq = its_seq
    UNION ALL
    SELECT d.lane, 'delayed', NULL, d.attempts, d.started_at, NULL, d.due_at, NULL, d.error FROM cx2.delayed d WHERE seq = its_seq
    LIMIT 1;
END $$;

CREATE OR REPLACE FUNCTION cx.describe(its_seq bigint) RETURNS json LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN (SELECT row_to_json(entry) FROM (
        SELECT m.*, l.agent, coalesce(p.node, l.holder) AS host, p.state, p.attempts, p.started_at, p.done_at, p.due_at,
            p.reply, p.error
        FROM cx.message m, cx2.place(its_seq) p, LATERAL (SELECT agent, holder FROM cx.lane WHERE id = p.lane OFFSET 0) l
        WHERE m.seq = its_seq) entry);
END $$;

CREATE FUNCTION cx2.tell_senders(me text, its_id text, nodes text[]) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_notify(cx.channel(node), json_build_object('finished', its_id)::text) FROM unnest(nodes) node WHERE node <> me;
END $$;

-- All steps are for one lane, and all or none of them have a due time. A message that is new gets no answer, a known one
-- its description.
CREATE OR REPLACE FUNCTION cx.accept(me text, steps cx.step[]) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    step cx.step := steps[1];
    is_delayed boolean := step.due_at IS NOT NULL;
    target cx.lane := cx.find_lane(me, step.agent, step.home);
    refusal json := cx.refusal(me, target);
    seqs bigint[] := ARRAY(SELECT nextval('cx.message_seq') FROM generate_series(1, cardinality(steps))); -- NULL: not added
    room bigint;
    all_fit boolean;
    added bigint := 0;
    known bigint := 0;
    its_seq bigint;
    i integer := 0;
BEGIN
    -- What an agent sends is not refused: it waits in a lane of this node, and what follows it waits behind it.
    IF step.from_agent THEN
        IF refusal IS NOT NULL OR (NOT is_delayed AND EXISTS (
                SELECT FROM cx.lane WHERE agent = 'to:' || step.receiver AND home = me AND queued + in_flight > 0)) THEN
            target := cx.find_lane(me, 'to:' || step.receiver, me);
            refusal := NULL;
        END IF;
    END IF;
    SELECT CASE WHEN is_delayed THEN 20 * queue_max - target.delayed ELSE queue_max - target.queued END -- NODE_DELAYED_FACTOR
    INTO room FROM cx.node WHERE id = target.holder;
    all_fit := refusal IS NULL AND room >= cardinality(steps);
    IF all_fit THEN
        INSERT INTO cx.message SELECT seqs[ordinality], id, receiver, sender, conversation_id, performative, content, hops, at
        FROM unnest(steps) WITH ORDINALITY ON CONFLICT (id) DO NOTHING;
        GET DIAGNOSTICS added = ROW_COUNT;
    END IF;
    IF added < cardinality(steps) THEN
        FOREACH step IN ARRAY steps LOOP
            i := i + 1;
            IF NOT all_fit AND refusal IS NULL AND added < room THEN
                INSERT INTO cx.message VALUES (seqs[i], step.id, step.receiver, step.sender, step.conversation_id,
                    step.performative, step.content, step.hops, step.at)
                ON CONFLICT (id) DO NOTHING;
                added := added + FOUND::integer;
            END IF;
            seqs[i] := (SELECT seq FROM cx.message WHERE seq = seqs[i]);
        END LOOP;
    END IF;

    IF is_delayed THEN
        WITH inserted AS (
            INSERT INTO cx2.delayed (seq, lane, due_at, awaited_by)
            SELECT seqs[ordinality], target.id, due_at, CASE WHEN awaited THEN ARRAY[me] END
            FROM unnest(steps) WITH ORDINALITY WHERE seqs[ordinality] IS NOT NULL RETURNING due_at)
        SELECT min(due_at) INTO step.due_at FROM inserted;
        PERFORM cx2.count_delayed(target.id, added, step.due_at);
    ELSE
        INSERT INTO cx.waiting (seq, lane, awaited_by)
        SELECT seqs[ordinality], target.id, CASE WHEN awaited THEN ARRAY[me] END
        FROM unnest(steps) WITH ORDINALITY WHERE seqs[ordinality] IS NOT NULL;
    END IF;

    IF added < cardinality(steps) THEN
        refusal := coalesce(refusal, CASE WHEN NOT is_delayed THEN cx.full(me, target, added) END,
            json_build_object('error', json_build_object('code', 'busy', 'hint', 'cancel some, or raise queue_max',
                'message', format('%s%s: %s messages are delayed', nullif(target.holder, me) || ': ', target.agent,
                                  target.delayed + added))));
        FOR step IN SELECT * FROM unnest(steps) WITH ORDINALITY WHERE seqs[ordinality] IS NULL LOOP
            SELECT seq INTO its_seq FROM cx.message WHERE id = step.id;
            IF NOT FOUND THEN
                RETURN NEXT (step.number, json_build_object('refusal', refusal));
                CONTINUE;
            END IF;
            IF step.awaited THEN
                UPDATE cx.waiting SET awaited_by = array_remove(awaited_by, me) || me WHERE seq = its_seq;
                UPDATE cx2.delayed SET awaited_by = array_remove(awaited_by, me) || me WHERE seq = its_seq;
            END IF;
            known := known + 1;
            RETURN NEXT (step.number, cx.describe(its_seq));
        END LOOP;
    END IF;
    UPDATE cx.node SET accepted = accepted + added, duplicates = duplicates + known WHERE id = me;
    RETURN QUERY SELECT * FROM cx.count(me, target.id, CASE WHEN is_delayed THEN 0 ELSE added END);
END $$;

-- Here and in cx.finish rows are changed by ctid, which the lane's lock keeps valid. For a list of `seq`, a plan that was
-- made while the table was empty reads the whole index on (lane, seq) for each.
--
-- In order, it ends before a message that is not due. If it changes nothing it gives no news, which would make the node ask again.
CREATE OR REPLACE FUNCTION cx.take(me text, step cx.step) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    target cx.lane := cx.find_lane(me, step.agent, step.home);
    attempt integer := (step.agent NOT LIKE 'to:%')::integer;
    places tid[] := '{}';
    size bigint := 0;
    entry record;
BEGIN
    IF step.fence <> target.fence OR target.holder <> me THEN
        RETURN QUERY SELECT * FROM cx.claim(me, step);
        IF step.fence <= target.fence THEN
            RETURN;
        END IF;
    END IF;
    RETURN QUERY SELECT * FROM cx.gather(me, target);
    FOR entry IN
        SELECT m.*, step.agent AS agent, me AS host, 'in_flight' AS state, w.attempts + attempt AS attempts,
            step.at AS started_at, w.due_at, w.error, w.ctid AS place
        FROM (SELECT ctid, * FROM cx.waiting WHERE lane = target.id AND taken_by IS NULL ORDER BY seq LIMIT step.amount) w,
            LATERAL (SELECT * FROM cx.message WHERE seq = w.seq OFFSET 0) m
        ORDER BY w.seq
    LOOP
        EXIT WHEN step.in_order AND entry.due_at > step.at;
        EXIT WHEN size > 1048576; -- the locks are held until the node has read the answers
        places := places || entry.place;
        size := size + octet_length(entry.content);
        RETURN NEXT (step.number, row_to_json(entry));
    END LOOP;
    IF NOT FOUND THEN
        UPDATE cx.lane SET lost = lost + queued, queued = 0 WHERE id = target.id AND queued <> 0;
    ELSE
        UPDATE cx.waiting SET taken_by = me, fence = step.fence, started_at = step.at, attempts = attempts + attempt
        WHERE ctid = ANY (places);
    END IF;
    IF FOUND THEN
        RETURN QUERY SELECT * FROM cx.count(me, target.id, -cardinality(places), cardinality(places));
    END IF;
END $$;

-- Each step that has changed its message is answered; also when that was in a commit whose answer was lost.
CREATE OR REPLACE FUNCTION cx.finish(me text, steps cx.step[]) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    sums record;
    answered bigint[] := '{}';
BEGIN
    FOR sums IN
        WITH flight AS MATERIALIZED (
            SELECT DISTINCT ON (w.seq) s.number, s.id, s.state, s.total, s.at, s.reply, s.error, w.seq, w.lane, w.started_at,
                w.ctid AS place, w.awaited_by, coalesce(s.due_at, w.due_at) AS due_at,
                w.attempts - (s.state IN ('queued', 'delayed') AND s.undelivered IS TRUE)::integer AS attempts
            FROM unnest(steps) s, LATERAL (SELECT seq FROM cx.message WHERE id = s.id OFFSET 0) m,
                LATERAL (SELECT ctid, * FROM cx.waiting WHERE seq >= m.seq ORDER BY seq LIMIT 1) w -- only the primary key fits
            WHERE w.seq = m.seq AND w.taken_by = me AND w.fence = s.fence ORDER BY w.seq, s.number
        ), gone AS (
            DELETE FROM cx.waiting WHERE ctid = ANY (ARRAY(SELECT place FROM flight WHERE state <> 'queued'))
        ), returned AS (
            UPDATE cx.waiting w SET taken_by = NULL,
                (error, attempts, due_at) = (SELECT error, attempts, due_at FROM flight WHERE seq = w.seq)
            WHERE ctid = ANY (ARRAY(SELECT place FROM flight WHERE state = 'queued'))
        ), delayed AS (
            INSERT INTO cx2.delayed SELECT seq, lane, coalesce(due_at, at), attempts, started_at, error, awaited_by
            FROM flight WHERE state = 'delayed'
        ), ended AS (
            INSERT INTO cx.outcome
            SELECT seq, lane, state, me, attempts, started_at, CASE state WHEN 'failed' THEN -at ELSE at END, reply, error, due_at
            FROM flight WHERE state IN ('done', 'failed')
        )
        SELECT lane, array_agg(number) AS numbers, count(*) AS ended,
            count(*) FILTER (WHERE state = 'queued') AS queued, count(*) FILTER (WHERE state = 'delayed') AS delayed,
            count(*) FILTER (WHERE state = 'done') AS done, count(*) FILTER (WHERE state = 'failed') AS failed,
            count(*) FILTER (WHERE total = 'duplicates') AS duplicates,
            min(coalesce(due_at, at)) FILTER (WHERE state = 'delayed') AS first_due_at,
            count(cx2.tell_senders(me, id, awaited_by)) FILTER (WHERE state IN ('done', 'failed') AND awaited_by <> ARRAY[me])
        FROM flight GROUP BY lane
    LOOP
        answered := answered || sums.numbers;
        IF sums.delayed > 0 THEN
            PERFORM cx2.count_delayed(sums.lane, sums.delayed, sums.first_due_at);
        END IF;
        UPDATE cx.node SET processed = processed + sums.done - sums.duplicates, duplicates = duplicates + sums.duplicates,
            failed = failed + sums.failed, retried = retried + sums.queued + sums.delayed
        WHERE id = me;
        RETURN QUERY SELECT * FROM cx.count(me, sums.lane, sums.queued, -sums.ended, sums.done, sums.failed);
    END LOOP;
    IF cardinality(answered) < cardinality(steps) THEN
        answered := answered || ARRAY(SELECT s.number FROM unnest(steps) s WHERE s.number <> ALL (answered) AND (
            SELECT node = me AND abs(done_at) = s.at FROM cx.outcome WHERE seq = (SELECT seq FROM cx.message WHERE id = s.id)));
    END IF;
    RETURN QUERY SELECT number, '{}'::json FROM unnest(answered) number ORDER BY number;
END $$;

-- Some delayed messages of a lane `to:` go to their receiver's lane. No answer: none did.
CREATE FUNCTION cx2.pass_delayed(me text, step_number bigint, receiver text, its_agent text, its_home text)
RETURNS TABLE (number bigint, body json) LANGUAGE plpgsql AS $$
DECLARE
    target cx.lane := cx.find_lane(me, its_agent, its_home);
    source cx.lane := cx.find_lane(me, 'to:' || receiver, me);
BEGIN
    IF cx.refusal(me, target) IS NULL AND source.delayed > 0 THEN
        RETURN QUERY SELECT * FROM cx2.move_delayed(me, source.id, target.id);
        RETURN QUERY SELECT step_number, '{}'::json;
    END IF;
END $$;

CREATE OR REPLACE FUNCTION cx.retry(me text, step cx.step) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    its_seq bigint := (SELECT seq FROM cx.message WHERE id = step.id);
    ended cx.outcome;
BEGIN
    IF its_seq IS NULL THEN
        RETURN NEXT (step.number, json_build_object('refusal', json_build_object('error',
            json_build_object('code', 'not_found', 'message', 'no such message: ' || step.id))));
    END IF;
    DELETE FROM cx.outcome WHERE seq = its_seq AND state = 'failed' RETURNING * INTO ended;
    IF FOUND THEN
        UPDATE cx.node SET retried = retried + 1 WHERE id = me;
        UPDATE cx.lane SET failed = failed - 1 WHERE id = ended.lane;
        RETURN QUERY SELECT * FROM cx2.enqueue(me, its_seq, ended.lane, greatest(ended.due_at, step.at), step.at);
        RETURN NEXT (step.number, '{}'::json);
    END IF;
END $$;

-- It is answered if it has changed the message; also when that was in a commit whose answer was lost.
CREATE FUNCTION cx2.cancel(me text, step_number bigint, its_id text, at bigint)
RETURNS TABLE (number bigint, body json) LANGUAGE plpgsql AS $$
DECLARE
    its_seq bigint := (SELECT seq FROM cx.message WHERE id = its_id);
    gone cx2.delayed;
BEGIN
    SELECT * INTO gone FROM cx2.dequeue(its_seq);
    IF FOUND THEN
        INSERT INTO cx.outcome
        VALUES (its_seq, gone.lane, 'cancelled', me, gone.attempts, gone.started_at, at, NULL, gone.error, gone.due_at);
        PERFORM cx2.tell_senders(me, its_id, gone.awaited_by);
    ELSE
        UPDATE cx.outcome SET state = 'cancelled', done_at = at WHERE seq = its_seq AND state = 'failed' RETURNING lane INTO gone.lane;
        UPDATE cx.lane SET failed = failed - 1 WHERE id = gone.lane;
    END IF;
    UPDATE cx.lane SET cancelled = cancelled + 1 WHERE id = gone.lane;
    IF FOUND THEN
        RETURN QUERY SELECT * FROM cx.count(me, gone.lane, 0);
    END IF;
    RETURN QUERY SELECT step_number, '{}'::json FROM cx.outcome WHERE seq = its_seq AND state = 'cancelled' AND done_at = at;
END $$;

-- As in schema 1, for queued and delayed messages.
CREATE OR REPLACE FUNCTION cx.drop(me text, step cx.step) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    last_seq bigint := coalesce(step.amount, nextval('cx.message_seq'));
    source cx.lane;
    dropped bigint;
    dropped_delayed bigint;
BEGIN
    PERFORM cx.find_lane(me, step.agent, me);
    FOR source IN SELECT * FROM cx.lane WHERE agent = step.agent AND holder = me LOOP
        WITH gone AS (
            DELETE FROM cx.waiting WHERE seq = ANY (ARRAY(
                SELECT seq FROM cx.waiting WHERE lane = source.id AND taken_by IS NULL AND seq <= last_seq
                ORDER BY seq LIMIT 1000))
            RETURNING *)
        INSERT INTO cx.outcome SELECT seq, lane, 'failed', me, attempts, started_at, -step.at, NULL, step.error, due_at FROM gone;
        GET DIAGNOSTICS dropped = ROW_COUNT;
        WITH gone AS (
            DELETE FROM cx2.delayed WHERE seq = ANY (ARRAY(
                SELECT seq FROM cx2.delayed WHERE lane = source.id AND seq <= last_seq ORDER BY seq LIMIT 1000 - dropped))
            RETURNING *)
        INSERT INTO cx.outcome SELECT seq, lane, 'failed', me, attempts, started_at, -step.at, NULL, step.error, due_at FROM gone;
        GET DIAGNOSTICS dropped_delayed = ROW_COUNT;
        PERFORM cx2.count_delayed(source.id, -dropped_delayed);
        UPDATE cx.lane SET closed = home = me WHERE id = source.id AND step.amount IS NULL;
        IF NOT EXISTS (SELECT FROM cx.waiting WHERE lane = source.id AND taken_by IS NULL) THEN
            UPDATE cx.lane SET lost = lost + queued - dropped, queued = dropped WHERE id = source.id;
        END IF;
        UPDATE cx.node SET failed = failed + dropped + dropped_delayed WHERE id = me;
        RETURN QUERY SELECT * FROM cx.count(me, source.id, -dropped, more_failed => dropped + dropped_delayed);
        RETURN QUERY SELECT step.number, json_build_object('last_seq', last_seq) WHERE dropped + dropped_delayed > 0;
    END LOOP;
END $$;

-- Forgets up to 1000 messages that ended more than `amount` ms ago, and as many that failed more than `failed_amount` ms ago.
CREATE OR REPLACE FUNCTION cx.purge(me text, step cx.step) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    now_ms bigint := extract(epoch FROM now()) * 1000;
    before bigint := now_ms - step.amount;
    failed_before bigint := now_ms - step.failed_amount;
    expired record;
    gone record;
    total bigint := 0;
    seen bigint := 0;
BEGIN
    FOR expired IN
        SELECT lane, array_agg(seq) AS seqs FROM (
            (SELECT lane, seq FROM cx.outcome WHERE done_at >= 0 AND done_at < before ORDER BY done_at LIMIT 1000)
            UNION ALL
            (SELECT lane, seq FROM cx.outcome WHERE done_at < 0 AND done_at > -failed_before ORDER BY done_at DESC LIMIT 1000)
        ) oldest GROUP BY lane
    LOOP
        -- Waiting for a lock out of turn could end in a deadlock.
        CONTINUE WHEN NOT pg_try_advisory_xact_lock(25464, cx.lock_of((SELECT agent FROM cx.lane WHERE id = expired.lane)));
        UPDATE cx.outcome SET done_at = -done_at WHERE seq = ANY (expired.seqs) AND state = 'failed' AND sign(done_at) > 0;
        WITH ended AS (
            DELETE FROM cx.outcome WHERE seq = ANY (expired.seqs)
                AND abs(done_at) < CASE state WHEN 'failed' THEN failed_before ELSE before END
            RETURNING seq, state)
        SELECT array_agg(seq) AS seqs, count(*) FILTER (WHERE state = 'done') AS done,
            count(*) FILTER (WHERE state = 'failed') AS failed, count(*) FILTER (WHERE state = 'cancelled') AS cancelled
        INTO gone FROM ended;
        DELETE FROM cx.message WHERE seq = ANY (gone.seqs);
        seen := seen + cardinality(expired.seqs);
        total := total + gone.done + gone.failed + gone.cancelled;
        UPDATE cx.lane SET cancelled = cancelled - gone.cancelled WHERE id = expired.lane AND gone.cancelled > 0;
        RETURN QUERY SELECT * FROM cx.count(me, expired.lane, 0, 0, -gone.done, -gone.failed);
    END LOOP;
    UPDATE cx.node SET purged = purged + total WHERE id = me AND total > 0;
    -- Agents choose the names of the lanes `to:`, so an empty one must not stay for ever.
    DELETE FROM cx.lane WHERE agent LIKE 'to:%' AND holder = me AND step.total = 'lanes'
        AND queued + in_flight + done + failed + delayed + cancelled + lost = 0;
    RETURN QUERY SELECT step.number, '{}'::json WHERE seen >= 500;
END $$;

-- As in schema 1. `amount` is the node's time. What was done or cancelled in the embedded store ends here too.
CREATE OR REPLACE FUNCTION cx.import(me text, step cx.step) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    its_lane bigint := (cx.find_lane(me, step.agent, me)).id;
    its_seq bigint;
BEGIN
    INSERT INTO cx.message VALUES (nextval('cx.message_seq') - (1::bigint << 52), step.id, step.receiver, step.sender,
        step.conversation_id, step.performative, step.content, step.hops, step.at, true)
    ON CONFLICT (id) DO NOTHING RETURNING seq INTO its_seq;
    IF FOUND AND step.state NOT IN ('done', 'failed', 'cancelled') THEN
        -- One that holds up its lane until it is due stays queued.
        RETURN QUERY SELECT * FROM cx2.enqueue(me, its_seq, its_lane, step.due_at,
            CASE step.state WHEN 'queued' THEN greatest(step.due_at, step.amount) ELSE step.amount END, step.attempts, step.error);
        RETURN;
    ELSIF NOT FOUND THEN
        SELECT seq INTO its_seq FROM cx.message WHERE id = step.id;
        IF step.state NOT IN ('done', 'cancelled') THEN
            UPDATE cx.waiting SET attempts = greatest(attempts, step.attempts) WHERE seq = its_seq;
            UPDATE cx2.delayed SET attempts = greatest(attempts, step.attempts) WHERE seq = its_seq;
            RETURN;
        END IF;
        SELECT lane INTO its_lane FROM cx2.dequeue(its_seq);
        IF NOT FOUND THEN
            RETURN;
        END IF;
    END IF;
    INSERT INTO cx.outcome VALUES (its_seq, its_lane, step.state, me, step.attempts, nullif(step.started_at, 0),
        CASE step.state WHEN 'failed' THEN -step.done_at ELSE step.done_at END, step.reply, step.error, step.due_at);
    UPDATE cx.lane SET cancelled = cancelled + 1 WHERE id = its_lane AND step.state = 'cancelled';
    RETURN QUERY SELECT * FROM cx.count(me, its_lane, 0, 0, (step.state = 'done')::integer, (step.state = 'failed')::integer);
END $$;

-- ---- what a node calls

-- As in schema 1: one statement and one commit, which waits for the standby because the node's row is changed.
CREATE OR REPLACE FUNCTION cx.work(me text, my_schema integer, my_session bigint, request json)
RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    finishes cx.step[];
    accepts cx.step[];
    others cx.step[];
    locks integer[];
    ids text[]; -- of messages whose agent the step does not name
    step cx.step;
    some_steps cx.step[];
BEGIN
    SELECT array_agg(s) FILTER (WHERE verb = 'finish'), array_agg(s) FILTER (WHERE verb = 'accept'),
        coalesce(array_agg(s) FILTER (WHERE verb NOT IN ('finish', 'accept')), '{}'),
        array_agg(cx.lock_of(agent)) || array_agg(cx.lock_of('to:' || receiver)) FILTER (WHERE from_agent),
        array_agg(id) FILTER (WHERE verb IN ('retry', 'cancel', 'import'))
    INTO finishes, accepts, others, locks, ids FROM json_populate_recordset(NULL::cx.step, request) s;
    step := others[1];
    IF (SELECT schema FROM cx.store) <> my_schema THEN
        RAISE 'the schema has changed';
    END IF;
    IF step.verb = 'greet' THEN
        INSERT INTO cx.node (id, session) VALUES (me, 0) ON CONFLICT DO NOTHING;
    END IF;
    UPDATE cx.node SET session = my_session WHERE id = me AND session = my_session - (step.verb = 'greet' IS TRUE)::integer;
    IF NOT FOUND THEN
        RAISE 'another connection has taken over for %', me;
    END IF;
    IF step.verb = 'greet' THEN
        PERFORM pg_advisory_xact_lock(25464, lock) FROM generate_series(0, 255) lock;
    ELSE
        IF ids IS NOT NULL THEN
            locks := locks || ARRAY(SELECT (SELECT cx.lock_of(agent) FROM cx.lane WHERE id = (
                SELECT lane FROM cx2.place((SELECT seq FROM cx.message WHERE id = its_id)))) FROM unnest(ids) its_id);
        END IF;
        PERFORM pg_advisory_xact_lock(25464, lock) FROM (SELECT DISTINCT lock FROM unnest(locks) lock ORDER BY 1) in_order;
    END IF;

    IF finishes IS NOT NULL THEN
        RETURN QUERY SELECT * FROM cx.finish(me, finishes);
    END IF;
    IF accepts IS NOT NULL THEN
        FOR some_steps IN
            SELECT array_agg(s ORDER BY s.number) FROM unnest(accepts) s
            GROUP BY s.agent, s.home, CASE WHEN s.from_agent THEN s.receiver END, s.due_at IS NULL ORDER BY min(s.number)
        LOOP
            RETURN QUERY SELECT * FROM cx.accept(me, some_steps);
        END LOOP;
    END IF;
    FOREACH step IN ARRAY others LOOP
        CASE step.verb
        WHEN 'take' THEN RETURN QUERY SELECT * FROM cx.take(me, step);
        WHEN 'promote' THEN RETURN QUERY SELECT * FROM cx2.promote(me, step.agent, step.at);
        WHEN 'claim' THEN RETURN QUERY SELECT * FROM cx.claim(me, step);
        WHEN 'pass' THEN RETURN QUERY SELECT * FROM cx.pass(me, step);
        WHEN 'pass_delayed' THEN RETURN QUERY SELECT * FROM cx2.pass_delayed(me, step.number, step.receiver, step.agent, step.home);
        WHEN 'gather' THEN RETURN QUERY SELECT * FROM cx.gather(me, cx.find_lane(me, step.agent, step.home));
        WHEN 'retry' THEN RETURN QUERY SELECT * FROM cx.retry(me, step);
        WHEN 'cancel' THEN RETURN QUERY SELECT * FROM cx2.cancel(me, step.number, step.id, step.at);
        WHEN 'drop' THEN RETURN QUERY SELECT * FROM cx.drop(me, step);
        WHEN 'purge' THEN RETURN QUERY SELECT * FROM cx.purge(me, step);
        WHEN 'import' THEN RETURN QUERY SELECT * FROM cx.import(me, step);
        WHEN 'greet' THEN RETURN QUERY SELECT * FROM cx.greet(me, step);
        WHEN 'admit' THEN UPDATE cx.node SET queue_max = step.amount, refusal = step.refusal WHERE id = me;
        END CASE;
    END LOOP;

    -- With a name in synchronous_standby_names no commit returns before a standby has it on disk.
    RETURN QUERY SELECT 0::bigint, json_build_object('totals', n, 'schema', my_schema, 'synchronous',
        current_setting('synchronous_standby_names') <> '' AND current_setting('fsync') = 'on')
    FROM cx.node n WHERE n.id = me;
END $$;

CREATE OR REPLACE FUNCTION cx.list(me text, step cx.step) RETURNS SETOF bigint LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF step.conversation_id IS NOT NULL THEN
        RETURN QUERY SELECT m.seq FROM cx.message m, cx2.place(m.seq) p
        WHERE m.conversation_id = step.conversation_id AND p.state = coalesce(step.state, p.state)
            AND (SELECT holder = me AND agent = coalesce(step.agent, agent) FROM cx.lane WHERE id = p.lane)
        ORDER BY m.seq DESC LIMIT step.amount;
        RETURN;
    END IF;
    RETURN QUERY SELECT latest.seq FROM cx.lane l, LATERAL (
        (SELECT seq FROM cx.waiting WHERE lane = l.id AND coalesce(step.state, 'queued') IN ('queued', 'in_flight')
            AND (step.state IS NULL OR (taken_by IS NULL) = (step.state = 'queued')) ORDER BY seq DESC LIMIT step.amount)
        UNION ALL
        (SELECT seq FROM cx2.delayed WHERE lane = l.id AND coalesce(step.state, 'delayed') = 'delayed'
            ORDER BY seq DESC LIMIT step.amount)
        UNION ALL
        SELECT ended.seq FROM unnest(ARRAY['done', 'failed', 'cancelled']) word, LATERAL (
            SELECT seq FROM cx.outcome WHERE lane = l.id AND state = word ORDER BY seq DESC LIMIT step.amount) ended
        WHERE word = coalesce(step.state, word)) latest
    WHERE l.holder = me AND l.agent = coalesce(step.agent, l.agent) ORDER BY latest.seq DESC LIMIT step.amount;
END $$;

CREATE OR REPLACE FUNCTION cx.read(me text, request json) RETURNS SETOF cx.answer LANGUAGE plpgsql STABLE AS $$
DECLARE
    step cx.step;
BEGIN
    FOR step IN SELECT * FROM json_populate_recordset(NULL::cx.step, request) LOOP
        CASE step.verb
        WHEN 'find' THEN
            RETURN QUERY SELECT step.number, cx.describe(seq) FROM cx.message WHERE id = step.id;
        WHEN 'measure' THEN
            RETURN QUERY SELECT 0::bigint, row_to_json(l) FROM cx.lane l WHERE holder = me AND queued + in_flight > 0;
            -- A message waits since it is due. One that holds up its lane until then counts from its acceptance.
            RETURN QUERY SELECT step.number, json_build_object('agent', l.agent, 'accepted_at', min((
                SELECT greatest((SELECT accepted_at FROM cx.message WHERE seq = w.seq), CASE WHEN w.due_at <= step.at THEN w.due_at END)
                FROM cx.waiting w WHERE lane = l.id ORDER BY seq LIMIT 1)))
            FROM cx.lane l WHERE holder = me AND queued + in_flight > 0 GROUP BY l.agent;
        WHEN 'count_lost' THEN
            RETURN QUERY SELECT step.number, json_build_object('lost', coalesce(sum(
                queued + in_flight + done + failed + delayed + cancelled + lost
                - (SELECT count(*) FROM cx.waiting WHERE lane = l.id) - (SELECT count(*) FROM cx.outcome WHERE lane = l.id)
                - (SELECT count(*) FROM cx2.delayed WHERE lane = l.id)), 0))
            FROM cx.lane l WHERE holder = me;
        END CASE;
    END LOOP;
END $$;
