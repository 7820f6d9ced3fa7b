-- The shared store, schema 1. A node changes it by cx.work() alone, and reads it by cx.read(); both are at the end.
-- Times are wall milliseconds; content, reply and hops are JSON text. A later schema is a file of its own.

CREATE SCHEMA IF NOT EXISTS cx;

CREATE TABLE cx.store (schema integer NOT NULL, cluster text NOT NULL);

-- Only the node itself changes its row.
CREATE TABLE cx.node (
    id text PRIMARY KEY,
    session bigint NOT NULL,            -- grows with each connection: requests of an earlier one are refused
    queue_max bigint NOT NULL DEFAULT 0,
    refusal json,                       -- while it drains: the error for messages to its pinned agents
    accepted bigint NOT NULL DEFAULT 0,
    processed bigint NOT NULL DEFAULT 0,
    failed bigint NOT NULL DEFAULT 0,
    duplicates bigint NOT NULL DEFAULT 0,
    retried bigint NOT NULL DEFAULT 0,
    purged bigint NOT NULL DEFAULT 0
) WITH (fillfactor = 20);

-- A change of a lane or its messages holds the lock of the agent's name. So the order of `seq` is that of the commits.
CREATE TABLE cx.lane (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    agent text NOT NULL,
    home text NOT NULL,                 -- the node of a pinned agent; '' for placement any
    holder text NOT NULL,               -- the node that counts and lists its messages: the agent's last host
    fence bigint NOT NULL DEFAULT 0,
    closed boolean NOT NULL DEFAULT false, -- the pinned agent was removed
    version bigint NOT NULL DEFAULT 0,  -- grows with each change
    queued bigint NOT NULL DEFAULT 0,
    in_flight bigint NOT NULL DEFAULT 0,
    done bigint NOT NULL DEFAULT 0,
    failed bigint NOT NULL DEFAULT 0,
    lost bigint NOT NULL DEFAULT 0,     -- were counted as queued, and a take did not find them
    UNIQUE (agent, home)
) WITH (fillfactor = 50);
CREATE INDEX ON cx.lane (holder);
CREATE SEQUENCE cx.lane_version;

-- A message is a row here, which never changes, and a row in either `waiting` or `outcome`. So only the small rows
-- of `waiting` come and go with the work, and that table is vacuumed in no time, however much is kept.
CREATE TABLE cx.message (
    seq bigint PRIMARY KEY,
    id text COLLATE "C" NOT NULL UNIQUE,
    receiver text NOT NULL,
    sender text NOT NULL,
    conversation_id text COLLATE "C",
    performative text NOT NULL,
    content text NOT NULL,
    hops text,
    accepted_at bigint NOT NULL,
    imported boolean NOT NULL DEFAULT false -- it was in an embedded store
) WITH (autovacuum_vacuum_scale_factor = 0.05);
CREATE INDEX ON cx.message (conversation_id, seq) WHERE conversation_id IS NOT NULL;
CREATE SEQUENCE cx.message_seq;

CREATE TABLE cx.waiting (
    seq bigint PRIMARY KEY,
    lane bigint NOT NULL,
    attempts bigint NOT NULL DEFAULT 0,
    taken_by text,                      -- NULL: it is queued; else in flight on this node,
    fence bigint,                       -- under this fence
    started_at bigint,
    error text,                         -- of the last attempt
    awaited_by text[]                   -- nodes where a sender waits for the reply
) WITH (fillfactor = 70, vacuum_truncate = false);
CREATE INDEX ON cx.waiting (lane, seq);

CREATE TABLE cx.outcome (
    seq bigint PRIMARY KEY,
    lane bigint NOT NULL,
    state text NOT NULL CHECK (state IN ('done', 'failed')),
    node text NOT NULL,
    attempts bigint NOT NULL,
    started_at bigint,
    done_at bigint NOT NULL,
    reply text,
    error text
) WITH (autovacuum_vacuum_scale_factor = 0.05);
CREATE INDEX ON cx.outcome (lane, state, seq);
CREATE INDEX ON cx.outcome (done_at);

-- One thing that a node asks for. Each verb uses the fields that it needs.
CREATE TYPE cx.step AS (
    number bigint, verb text, agent text, home text, fence bigint, at bigint, amount bigint,
    id text, receiver text, sender text, conversation_id text, performative text, content text, hops text,
    state text, reply text, error text, attempts bigint, started_at bigint, done_at bigint,
    total text, awaited boolean, from_agent boolean, undelivered boolean, refusal json, held text[]
);

-- What a node is told about the step with this number. Number 0: news of a lane, or of the node itself.
CREATE TYPE cx.answer AS (number bigint, body json);

-- ---- lanes

CREATE FUNCTION cx.channel(node text) RETURNS text LANGUAGE sql IMMUTABLE AS $$ SELECT 'cx_' || md5(node) $$;

-- Names share 256 locks: PostgreSQL's table of locks is limited.
CREATE FUNCTION cx.lock_of(agent text) RETURNS integer LANGUAGE sql IMMUTABLE AS $$ SELECT hashtext(agent) & 255 $$;

CREATE FUNCTION cx.find_lane(me text, its_agent text, its_home text) RETURNS cx.lane LANGUAGE plpgsql AS $$
DECLARE
    target cx.lane;
BEGIN
    SELECT * INTO target FROM cx.lane WHERE agent = its_agent AND home = its_home;
    IF NOT FOUND THEN
        INSERT INTO cx.lane (agent, home, holder) VALUES (its_agent, its_home, coalesce(nullif(its_home, ''), me))
        RETURNING * INTO target;
    END IF;
    RETURN target;
END $$;

-- Adds to the counts of a lane, and tells its holder.
CREATE FUNCTION cx.count(me text, lane_id bigint, more_queued bigint, more_in_flight bigint DEFAULT 0,
                         more_done bigint DEFAULT 0, more_failed bigint DEFAULT 0)
RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    changed cx.lane;
BEGIN
    UPDATE cx.lane SET queued = queued + more_queued, in_flight = in_flight + more_in_flight, done = done + more_done,
        failed = failed + more_failed, version = nextval('cx.lane_version')
    WHERE id = lane_id RETURNING * INTO changed;
    IF changed.holder = me THEN
        RETURN NEXT (0::bigint, row_to_json(changed));
    ELSE
        PERFORM pg_notify(cx.channel(changed.holder), row_to_json(changed)::text);
    END IF;
END $$;

-- The queued messages of the lanes that this node holds for an agent go to `target`. An agent has two lanes only
-- after its placement was changed.
CREATE FUNCTION cx.gather(me text, target cx.lane) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    source cx.lane;
    moved bigint;
BEGIN
    FOR source IN SELECT * FROM cx.lane WHERE agent = target.agent AND home IN (me, '') LOOP
        CONTINUE WHEN source.id = target.id OR source.holder <> me OR source.queued = 0;
        UPDATE cx.waiting SET lane = target.id WHERE lane = source.id AND taken_by IS NULL;
        GET DIAGNOSTICS moved = ROW_COUNT;
        UPDATE cx.lane SET lost = lost + source.queued - moved WHERE id = source.id;
        RETURN QUERY SELECT * FROM cx.count(me, source.id, -source.queued);
        RETURN QUERY SELECT * FROM cx.count(me, target.id, moved);
    END LOOP;
END $$;

-- Why a lane of another node's pinned agent takes no messages; NULL: it takes them.
CREATE FUNCTION cx.refusal(me text, target cx.lane) RETURNS json LANGUAGE plpgsql AS $$
DECLARE
    host cx.node;
BEGIN
    IF target.home IN (me, '') THEN
        RETURN NULL;
    END IF;
    SELECT * INTO host FROM cx.node WHERE id = target.home;
    IF NOT FOUND THEN
        RETURN json_build_object('error', json_build_object('code', 'unavailable',
            'message', format('%s is on %s, which has never used the shared store', target.agent, target.home),
            'hint', 'give every node the same `store`'));
    ELSIF target.closed THEN
        RETURN json_build_object('error', json_build_object('code', 'not_found',
            'message', format('%s: no agent %s', target.home, target.agent)));
    END IF;
    RETURN host.refusal;
END $$;

-- How many more messages the lane takes.
CREATE FUNCTION cx.room(target cx.lane) RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
    RETURN (SELECT queue_max FROM cx.node WHERE id = target.holder) - target.queued;
END $$;

CREATE FUNCTION cx.full(me text, target cx.lane, added bigint) RETURNS json LANGUAGE sql AS $$
    SELECT json_build_object('error', json_build_object('code', 'busy', 'hint', 'try again when it has caught up',
        'message', format('%s%s: %s messages are queued', nullif(target.holder, me) || ': ', target.agent,
                          target.queued + added)))
$$;

-- ---- messages

CREATE FUNCTION cx.describe(its_seq bigint) RETURNS json LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN (SELECT row_to_json(entry) FROM (
        SELECT m.*, l.agent, coalesce(o.node, l.holder) AS host, o.reply, o.done_at,
            coalesce(o.state, CASE WHEN w.taken_by IS NULL THEN 'queued' ELSE 'in_flight' END) AS state,
            coalesce(o.attempts, w.attempts) AS attempts, coalesce(o.started_at, w.started_at) AS started_at,
            coalesce(o.error, w.error) AS error
        FROM cx.message m LEFT JOIN cx.waiting w ON w.seq = its_seq LEFT JOIN cx.outcome o ON o.seq = its_seq
        JOIN cx.lane l ON l.id = coalesce(w.lane, o.lane) WHERE m.seq = its_seq) entry);
END $$;

-- All steps are for one lane. A message that is new gets no answer, a known one its description.
CREATE FUNCTION cx.accept(me text, steps cx.step[]) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    step cx.step := steps[1];
    target cx.lane := cx.find_lane(me, step.agent, step.home);
    refusal json := cx.refusal(me, target);
    room bigint;
    added bigint := 0;
    known bigint := 0;
    its_seq bigint;
BEGIN
    -- What an agent sends is not refused: it waits in a lane of this node, and what follows it waits behind it.
    IF step.from_agent AND (refusal IS NOT NULL OR EXISTS (
            SELECT FROM cx.lane WHERE agent = 'to:' || step.receiver AND home = me AND queued + in_flight > 0)) THEN
        target := cx.find_lane(me, 'to:' || step.receiver, me);
        refusal := NULL;
    END IF;
    room := cx.room(target);
    FOREACH step IN ARRAY steps LOOP
        IF refusal IS NULL AND added < room THEN
            WITH inserted AS (
                INSERT INTO cx.message VALUES (nextval('cx.message_seq'), step.id, step.receiver, step.sender,
                    step.conversation_id, step.performative, step.content, step.hops, step.at)
                ON CONFLICT (id) DO NOTHING RETURNING seq)
            INSERT INTO cx.waiting (seq, lane, awaited_by)
            SELECT seq, target.id, CASE WHEN step.awaited THEN ARRAY[me] END FROM inserted;
            added := added + FOUND::integer;
            CONTINUE WHEN FOUND;
        END IF;
        SELECT seq INTO its_seq FROM cx.message WHERE id = step.id;
        IF NOT FOUND THEN
            RETURN NEXT (step.number, json_build_object('refusal', coalesce(refusal, cx.full(me, target, added))));
            CONTINUE;
        END IF;
        IF step.awaited THEN
            UPDATE cx.waiting SET awaited_by = array_remove(awaited_by, me) || me WHERE seq = its_seq;
        END IF;
        known := known + 1;
        RETURN NEXT (step.number, cx.describe(its_seq));
    END LOOP;
    UPDATE cx.node SET accepted = accepted + added, duplicates = duplicates + known WHERE id = me;
    RETURN QUERY SELECT * FROM cx.count(me, target.id, added);
END $$;

-- This node hosts the agent. With a newer fence it takes the lane over, and what was in flight is queued again.
-- An older fence is answered with the newest one.
CREATE FUNCTION cx.claim(me text, step cx.step) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    target cx.lane := cx.find_lane(me, step.agent, step.home);
    returned bigint := 0;
BEGIN
    IF step.fence < target.fence OR (step.fence = target.fence AND target.holder <> me) THEN
        RETURN NEXT (step.number, json_build_object('newest', target.fence));
    ELSIF step.fence > target.fence OR target.closed THEN
        IF step.fence > target.fence AND target.in_flight > 0 THEN
            UPDATE cx.waiting SET taken_by = NULL WHERE lane = target.id AND taken_by IS NOT NULL;
            GET DIAGNOSTICS returned = ROW_COUNT;
        END IF;
        UPDATE cx.lane SET holder = me, fence = step.fence, closed = false WHERE id = target.id;
        RETURN QUERY SELECT * FROM cx.count(me, target.id, returned, -returned);
        PERFORM pg_notify(cx.channel(target.holder), row_to_json(l)::text) FROM cx.lane l
        WHERE l.id = target.id AND target.holder <> me;
    END IF;
END $$;

CREATE FUNCTION cx.take(me text, step cx.step) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    target cx.lane := cx.find_lane(me, step.agent, step.home);
    taken bigint := 0;
    size bigint := 0;
    its_seq bigint;
    body json;
BEGIN
    IF step.fence <> target.fence OR target.holder <> me THEN
        RETURN QUERY SELECT * FROM cx.claim(me, step);
        IF step.fence <= target.fence THEN
            RETURN;
        END IF;
    END IF;
    RETURN QUERY SELECT * FROM cx.gather(me, target);
    FOR its_seq IN SELECT seq FROM cx.waiting WHERE lane = target.id AND taken_by IS NULL ORDER BY seq LIMIT step.amount LOOP
        EXIT WHEN size > 1048576; -- the locks are held until the node has read the answers
        UPDATE cx.waiting SET taken_by = me, fence = step.fence, started_at = step.at,
            attempts = attempts + (step.agent NOT LIKE 'to:%')::integer
        WHERE seq = its_seq;
        body := cx.describe(its_seq);
        taken := taken + 1;
        size := size + octet_length(body::text);
        RETURN NEXT (step.number, body);
    END LOOP;
    IF taken = 0 THEN
        UPDATE cx.lane SET lost = lost + queued, queued = 0 WHERE id = target.id AND queued <> 0;
    END IF;
    RETURN QUERY SELECT * FROM cx.count(me, target.id, -taken, taken);
END $$;

-- Each step that has changed its message is answered; also when that was in a commit whose answer was lost.
CREATE FUNCTION cx.finish(me text, steps cx.step[]) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    step cx.step;
    flight cx.waiting;
    its_seq bigint;
    lanes bigint[];
    states text[];
    totals text[];
BEGIN
    FOREACH step IN ARRAY steps LOOP
        SELECT seq INTO its_seq FROM cx.message WHERE id = step.id;
        IF step.state = 'queued' THEN
            UPDATE cx.waiting SET taken_by = NULL, error = step.error, attempts = attempts - step.undelivered::integer
            WHERE seq = its_seq AND taken_by = me AND fence = step.fence RETURNING * INTO flight;
        ELSE
            DELETE FROM cx.waiting WHERE seq = its_seq AND taken_by = me AND fence = step.fence RETURNING * INTO flight;
        END IF;
        IF NOT FOUND THEN
            RETURN QUERY SELECT step.number, '{}'::json FROM cx.outcome WHERE seq = its_seq AND node = me AND done_at = step.at;
            CONTINUE;
        END IF;
        IF step.state <> 'queued' THEN
            INSERT INTO cx.outcome
            VALUES (its_seq, flight.lane, step.state, me, flight.attempts, flight.started_at, step.at, step.reply, step.error);
            IF flight.awaited_by <> ARRAY[me] THEN
                PERFORM pg_notify(cx.channel(node), json_build_object('finished', step.id)::text)
                FROM unnest(flight.awaited_by) node WHERE node <> me;
            END IF;
        END IF;
        lanes := lanes || flight.lane;
        states := states || step.state;
        totals := totals || step.total;
        RETURN NEXT (step.number, '{}'::json);
    END LOOP;
    UPDATE cx.node SET (processed, failed, duplicates, retried) = (
        SELECT processed + count(*) FILTER (WHERE total = 'processed'), failed + count(*) FILTER (WHERE total = 'failed'),
            duplicates + count(*) FILTER (WHERE total = 'duplicates'), retried + count(*) FILTER (WHERE total = 'retried')
        FROM unnest(totals) total)
    WHERE id = me;
    RETURN QUERY SELECT news.* FROM (
        SELECT lane, count(*) AS ended, count(*) FILTER (WHERE state = 'queued') AS queued,
            count(*) FILTER (WHERE state = 'done') AS done, count(*) FILTER (WHERE state = 'failed') AS failed
        FROM unnest(lanes, states) AS ends (lane, state) GROUP BY lane) sums,
        cx.count(me, sums.lane, sums.queued, -sums.ended, sums.done, sums.failed) news;
END $$;

-- A message in flight in a lane `to:` goes to its receiver's lane. When that refuses, it is queued where it was.
CREATE FUNCTION cx.pass(me text, step cx.step) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    target cx.lane := cx.find_lane(me, step.agent, step.home);
    source cx.lane := cx.find_lane(me, 'to:' || step.receiver, me);
    refusal json := coalesce(cx.refusal(me, target), CASE WHEN cx.room(target) <= 0 THEN cx.full(me, target, 0) END);
    its_seq bigint := (SELECT seq FROM cx.message WHERE id = step.id);
BEGIN
    IF refusal IS NOT NULL THEN
        target := source;
        RETURN NEXT (step.number, json_build_object('refusal', refusal));
    END IF;
    UPDATE cx.waiting SET lane = target.id, taken_by = NULL, started_at = NULL, error = refusal -> 'error' ->> 'message'
    WHERE seq = its_seq AND lane = source.id AND taken_by = me;
    IF FOUND THEN
        RETURN QUERY SELECT * FROM cx.count(me, source.id, 0, -1);
        RETURN QUERY SELECT * FROM cx.count(me, target.id, 1);
    END IF;
END $$;

CREATE FUNCTION cx.retry(me text, step cx.step) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    its_seq bigint := (SELECT seq FROM cx.message WHERE id = step.id);
    its_lane bigint;
BEGIN
    IF its_seq IS NULL THEN
        RETURN NEXT (step.number, json_build_object('refusal', json_build_object('error',
            json_build_object('code', 'not_found', 'message', 'no such message: ' || step.id))));
    END IF;
    DELETE FROM cx.outcome WHERE seq = its_seq AND state = 'failed' RETURNING lane INTO its_lane;
    IF FOUND THEN
        INSERT INTO cx.waiting (seq, lane) VALUES (its_seq, its_lane);
        UPDATE cx.node SET retried = retried + 1 WHERE id = me;
        RETURN QUERY SELECT * FROM cx.count(me, its_lane, 1, more_failed => -1);
        RETURN NEXT (step.number, '{}'::json);
    END IF;
END $$;

-- The agent was removed: what is queued in the lanes that this node holds for it fails. One step takes up to 1000
-- messages of a lane, so that other work does not wait long. Its answer is the last `seq` to drop, which the next step
-- passes as `amount`: the agent may be deployed again meanwhile. No answer: nothing was left.
CREATE FUNCTION cx.drop(me text, step cx.step) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    last_seq bigint := coalesce(step.amount, nextval('cx.message_seq'));
    source cx.lane;
    dropped bigint;
BEGIN
    PERFORM cx.find_lane(me, step.agent, me);
    FOR source IN SELECT * FROM cx.lane WHERE agent = step.agent AND holder = me LOOP
        WITH gone AS (
            DELETE FROM cx.waiting WHERE seq = ANY (ARRAY(
                SELECT seq FROM cx.waiting WHERE lane = source.id AND taken_by IS NULL AND seq <= last_seq
                ORDER BY seq LIMIT 1000))
            RETURNING *)
        INSERT INTO cx.outcome SELECT seq, lane, 'failed', me, attempts, started_at, step.at, NULL, step.error FROM gone;
        GET DIAGNOSTICS dropped = ROW_COUNT;
        UPDATE cx.lane SET closed = home = me WHERE id = source.id AND step.amount IS NULL;
        IF NOT EXISTS (SELECT FROM cx.waiting WHERE lane = source.id AND taken_by IS NULL) THEN
            UPDATE cx.lane SET lost = lost + queued - dropped, queued = dropped WHERE id = source.id;
        END IF;
        UPDATE cx.node SET failed = failed + dropped WHERE id = me;
        RETURN QUERY SELECT * FROM cx.count(me, source.id, -dropped, more_failed => dropped);
        RETURN QUERY SELECT step.number, json_build_object('last_seq', last_seq) WHERE dropped > 0;
    END LOOP;
END $$;

-- Forgets up to 1000 messages that ended more than `amount` ms ago, of any node: a dead node can't purge its own.
CREATE FUNCTION cx.purge(me text, step cx.step) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    before bigint := extract(epoch FROM now()) * 1000 - step.amount;
    expired record;
    gone record;
    total bigint := 0;
BEGIN
    FOR expired IN
        SELECT lane, array_agg(seq) AS seqs
        FROM (SELECT lane, seq FROM cx.outcome WHERE done_at < before ORDER BY done_at LIMIT 1000) oldest GROUP BY lane
    LOOP
        -- Waiting for a lock out of turn could end in a deadlock.
        CONTINUE WHEN NOT pg_try_advisory_xact_lock(25464, cx.lock_of((SELECT agent FROM cx.lane WHERE id = expired.lane)));
        WITH ended AS (DELETE FROM cx.outcome WHERE seq = ANY (expired.seqs) AND done_at < before RETURNING seq, state)
        SELECT array_agg(seq) AS seqs, count(*) FILTER (WHERE state = 'done') AS done,
            count(*) FILTER (WHERE state = 'failed') AS failed
        INTO gone FROM ended;
        DELETE FROM cx.message WHERE seq = ANY (gone.seqs);
        total := total + gone.done + gone.failed;
        RETURN QUERY SELECT * FROM cx.count(me, expired.lane, 0, 0, -gone.done, -gone.failed);
    END LOOP;
    UPDATE cx.node SET purged = purged + total WHERE id = me AND total > 0;
    -- Agents choose the names of the lanes `to:`, so an empty one must not stay for ever.
    DELETE FROM cx.lane WHERE agent LIKE 'to:%' AND holder = me AND queued + in_flight + done + failed + lost = 0
        AND step.total = 'lanes';
    RETURN QUERY SELECT step.number, '{}'::json WHERE total >= 500;
END $$;

-- A message of this node's embedded store. It is older than all that were sent to the shared store, and stands
-- before them. When it is here already and still queued, what the embedded store knows of its attempts counts too.
CREATE FUNCTION cx.import(me text, step cx.step) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    its_lane bigint := (cx.find_lane(me, step.agent, me)).id;
    is_over boolean := step.state IN ('done', 'failed');
    its_seq bigint;
BEGIN
    INSERT INTO cx.message VALUES (nextval('cx.message_seq') - (1::bigint << 52), step.id, step.receiver, step.sender,
        step.conversation_id, step.performative, step.content, step.hops, step.at, true)
    ON CONFLICT (id) DO NOTHING RETURNING seq INTO its_seq;
    IF FOUND AND NOT is_over THEN
        INSERT INTO cx.waiting (seq, lane, attempts, error) VALUES (its_seq, its_lane, step.attempts, step.error);
        RETURN QUERY SELECT * FROM cx.count(me, its_lane, 1);
        RETURN;
    ELSIF NOT FOUND THEN
        SELECT seq INTO its_seq FROM cx.message WHERE id = step.id;
        IF step.state <> 'done' THEN
            UPDATE cx.waiting SET attempts = greatest(attempts, step.attempts) WHERE seq = its_seq;
            RETURN;
        END IF;
        DELETE FROM cx.waiting WHERE seq = its_seq AND taken_by IS NULL RETURNING lane INTO its_lane;
        IF NOT FOUND THEN
            RETURN;
        END IF;
        RETURN QUERY SELECT * FROM cx.count(me, its_lane, -1);
    END IF;
    INSERT INTO cx.outcome
    VALUES (its_seq, its_lane, step.state, me, step.attempts, nullif(step.started_at, 0), step.done_at, step.reply, step.error);
    RETURN QUERY SELECT * FROM cx.count(me, its_lane, 0, 0, (step.state = 'done')::integer, (step.state = 'failed')::integer);
END $$;

-- The first step of a connection. What is in flight on this node and not among the ids that it holds is queued again:
-- the node has started anew, or the answer to a take was lost. The attempt counts in both cases.
CREATE FUNCTION cx.greet(me text, step cx.step) RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    held bigint[] := ARRAY(SELECT seq FROM cx.message WHERE id = ANY (step.held));
    source cx.lane;
    returned bigint;
BEGIN
    EXECUTE format('LISTEN %I', cx.channel(me));
    FOR source IN SELECT * FROM cx.lane WHERE holder = me LOOP
        returned := 0;
        IF source.in_flight > 0 THEN
            UPDATE cx.waiting SET taken_by = NULL WHERE lane = source.id AND taken_by = me AND seq <> ALL (held);
            GET DIAGNOSTICS returned = ROW_COUNT;
        END IF;
        IF returned > 0 THEN
            RETURN QUERY SELECT * FROM cx.count(me, source.id, returned, -returned);
        ELSE
            RETURN NEXT (0::bigint, row_to_json(source));
        END IF;
    END LOOP;
END $$;

-- ---- what a node calls

-- All that a node has to write, in one statement and one commit: a node that hangs half-way holds no lock. Finishes
-- come first, then what is accepted, then the other steps in their order.
--
-- Each call changes the node's row, so each commit waits for the standby. That also covers what the call has only
-- read: a message that it found, and calls a duplicate, is on the standby too.
CREATE FUNCTION cx.work(me text, my_schema integer, my_session bigint, request json)
RETURNS SETOF cx.answer LANGUAGE plpgsql AS $$
DECLARE
    steps cx.step[] := ARRAY(SELECT json_populate_recordset(NULL::cx.step, request));
    step cx.step := steps[1];
    some_steps cx.step[];
BEGIN
    IF (SELECT schema FROM cx.store) <> my_schema THEN
        RAISE 'the schema has changed';
    END IF;
    IF step.verb = 'greet' THEN
        INSERT INTO cx.node (id, session) VALUES (me, 0) ON CONFLICT DO NOTHING;
    END IF;
    UPDATE cx.node SET session = my_session WHERE id = me AND session = my_session - (step.verb = 'greet')::integer;
    IF NOT FOUND THEN
        RAISE 'another connection has taken over for %', me;
    END IF;
    IF step.verb = 'greet' THEN
        PERFORM pg_advisory_xact_lock(25464, lock) FROM generate_series(0, 255) lock;
    ELSE
        PERFORM pg_advisory_xact_lock(25464, lock) FROM (
            SELECT DISTINCT cx.lock_of(name) AS lock FROM unnest(steps) s, unnest(ARRAY[s.agent,
                CASE WHEN s.from_agent THEN 'to:' || s.receiver END,
                CASE WHEN s.verb IN ('retry', 'import') THEN
                    cx.describe((SELECT seq FROM cx.message WHERE id = s.id)) ->> 'agent' END]) name
            WHERE name IS NOT NULL ORDER BY 1) locks;
    END IF;

    some_steps := ARRAY(SELECT s FROM unnest(steps) s WHERE s.verb = 'finish');
    IF cardinality(some_steps) > 0 THEN
        RETURN QUERY SELECT * FROM cx.finish(me, some_steps);
    END IF;
    FOR some_steps IN
        SELECT array_agg(s ORDER BY s.number) FROM unnest(steps) s WHERE s.verb = 'accept'
        GROUP BY s.agent, s.home, CASE WHEN s.from_agent THEN s.receiver END ORDER BY min(s.number)
    LOOP
        RETURN QUERY SELECT * FROM cx.accept(me, some_steps);
    END LOOP;
    FOREACH step IN ARRAY steps LOOP
        CASE step.verb
        WHEN 'finish', 'accept' THEN NULL;
        WHEN 'take' THEN RETURN QUERY SELECT * FROM cx.take(me, step);
        WHEN 'claim' THEN RETURN QUERY SELECT * FROM cx.claim(me, step);
        WHEN 'pass' THEN RETURN QUERY SELECT * FROM cx.pass(me, step);
        WHEN 'gather' THEN RETURN QUERY SELECT * FROM cx.gather(me, cx.find_lane(me, step.agent, step.home));
        WHEN 'retry' THEN RETURN QUERY SELECT * FROM cx.retry(me, step);
        WHEN 'drop' THEN RETURN QUERY SELECT * FROM cx.drop(me, step);
        WHEN 'purge' THEN RETURN QUERY SELECT * FROM cx.purge(me, step);
        WHEN 'import' THEN RETURN QUERY SELECT * FROM cx.import(me, step);
        WHEN 'greet' THEN RETURN QUERY SELECT * FROM cx.greet(me, step);
        WHEN 'admit' THEN UPDATE cx.node SET queue_max = step.amount, refusal = step.refusal WHERE id = me;
        END CASE;
    END LOOP;

    -- With a name in synchronous_standby_names no commit returns before a standby has it on disk.
    RETURN QUERY SELECT 0::bigint, json_build_object('totals', n, 'synchronous',
        current_setting('synchronous_standby_names') <> '' AND current_setting('fsync') = 'on')
    FROM cx.node n WHERE n.id = me;
END $$;

-- The latest messages of the lanes that this node holds.
CREATE FUNCTION cx.list(me text, step cx.step) RETURNS SETOF bigint LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF step.conversation_id IS NOT NULL THEN
        RETURN QUERY SELECT m.seq FROM cx.message m LEFT JOIN cx.waiting w USING (seq) LEFT JOIN cx.outcome o USING (seq)
        WHERE m.conversation_id = step.conversation_id
            AND (SELECT holder = me AND agent = coalesce(step.agent, agent) FROM cx.lane WHERE id = coalesce(w.lane, o.lane))
            AND (step.state IS NULL OR
                 step.state = coalesce(o.state, CASE WHEN w.taken_by IS NULL THEN 'queued' ELSE 'in_flight' END))
        ORDER BY m.seq DESC LIMIT step.amount;
        RETURN;
    END IF;
    RETURN QUERY SELECT latest.seq FROM cx.lane l, LATERAL (
        (SELECT seq FROM cx.waiting WHERE lane = l.id AND coalesce(step.state, 'queued') IN ('queued', 'in_flight')
            AND (step.state IS NULL OR (taken_by IS NULL) = (step.state = 'queued')) ORDER BY seq DESC LIMIT step.amount)
        UNION ALL
        SELECT ended.seq FROM unnest(ARRAY['done', 'failed']) word, LATERAL (
            SELECT seq FROM cx.outcome WHERE lane = l.id AND state = word ORDER BY seq DESC LIMIT step.amount) ended
        WHERE word = coalesce(step.state, word)) latest
    WHERE l.holder = me AND l.agent = coalesce(step.agent, l.agent) ORDER BY latest.seq DESC LIMIT step.amount;
END $$;

CREATE FUNCTION cx.read(me text, request json) RETURNS SETOF cx.answer LANGUAGE plpgsql STABLE AS $$
DECLARE
    step cx.step;
BEGIN
    FOR step IN SELECT * FROM json_populate_recordset(NULL::cx.step, request) LOOP
        CASE step.verb
        WHEN 'find' THEN
            RETURN QUERY SELECT step.number, cx.describe(seq) FROM cx.message WHERE id = step.id;
        WHEN 'list' THEN
            RETURN QUERY SELECT step.number, cx.describe(seq) FROM cx.list(me, step) seq;
        WHEN 'measure' THEN
            RETURN QUERY SELECT 0::bigint, row_to_json(l) FROM cx.lane l WHERE holder = me AND queued + in_flight > 0;
            RETURN QUERY SELECT step.number, json_build_object('agent', l.agent, 'accepted_at', min((
                SELECT accepted_at FROM cx.message WHERE seq = (SELECT seq FROM cx.waiting WHERE lane = l.id ORDER BY seq LIMIT 1))))
            FROM cx.lane l WHERE holder = me AND queued + in_flight > 0 GROUP BY l.agent;
        WHEN 'count_lost' THEN
            RETURN QUERY SELECT step.number, json_build_object('lost', coalesce(sum(queued + in_flight + done + failed + lost
                - (SELECT count(*) FROM cx.waiting WHERE lane = l.id) - (SELECT count(*) FROM cx.outcome WHERE lane = l.id)), 0))
            FROM cx.lane l WHERE holder = me;
        END CASE;
    END LOOP;
END $$;
