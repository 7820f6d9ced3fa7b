# The management API of a Caxton node. This document is the contract: whatever node implements it can be
# operated by the cx tools. test/bats/node.bats compares its paths with those that cx-node serves.
openapi: 3.1.0
info:
  title: Caxton node management API
  version: "1" # of the API; each node reports its own
  license: {name: Apache-2.0, identifier: Apache-2.0}
  description: |
    JSON over mutual TLS 1.3 on `api_addr`. A client is known by the SPIFFE URI of its certificate:
    `spiffe://CLUSTER/operator/NAME`, whose role stands in the subject's OU, or `spiffe://CLUSTER/node/ID`.
    The certificate of a service (`spiffe://CLUSTER/service/NAME`) gives no right: every path answers it with 403.
    The exception is a sender's, which names agents (`cx-ca show` prints them as `sends_to`).
    Without a certificate of the cluster's CA there is no handshake; the node audits it as `tls_refused`.

    | who | may |
    | --- | --- |
    | a sender | `POST /api/v1/messages` to its agents, and `GET /api/v1/messages/{id}` of its own messages; nothing else |
    | viewer | read (GET) |
    | operator | also send messages, retry, cancel, restart, suspend, resume, drain, checkpoint, lease |
    | admin, the node's own certificate | also deploy and remove agents |
    | owner | also change the cluster's settings, and read their secrets |
    | another node's certificate | read, lease, and send messages on (`hops`); these are never forwarded again |
    | a node's certificate alone | read the gossip key ring |
    | any node's certificate | read the secrets of the cluster's settings |

    A later release may add fields to any answer. A request with a field that the node does not know is refused.

    Every refusal is `{"error":{"code","message","hint","exit"}}`; `exit` is the exit status that a tool
    takes from it. 503 comes with `Retry-After`. Every change and every refusal is a line of the audit log.
    A change with `dry_run=1` is checked and answered, but not made. Bounds: 16 KiB of header, 8 MiB of
    body, 512 connections; slow clients are closed.

    A message for an agent that is drained, away or on its way to another node is kept, and passed on later. When a node was
    sent a message for a capability and did not answer, it may have it: until it has said so, the message goes to no other
    agent. To another node, the error of a message says `known` (false: it is not in this node's queue) or
    `moved_to` (the node that has it).
servers:
  - url: https://{host}:8080
    variables: {host: {default: localhost}}
security: [{mutualTLS: []}]

paths:
  /healthz:
    get:
      summary: The event loop is alive.
      responses:
        "200":
          description: It is.
          content: {application/json: {schema: {type: object, properties: {status: {const: ok}}}}}
        default: {$ref: "#/components/responses/Error"}
  /readyz:
    get:
      summary: The node takes work.
      responses:
        "200": {$ref: "#/components/responses/Ready"}
        "503": {$ref: "#/components/responses/Ready"}
        default: {$ref: "#/components/responses/Error"}
  /metrics:
    get:
      summary: Metrics in Prometheus' text format.
      responses:
        "200": {description: Metrics, content: {text/plain: {schema: {type: string}}}}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/node:
    get:
      summary: What the node is doing.
      responses:
        "200":
          description: State, agents, messages, system, certificate.
          content: {application/json: {schema: {$ref: "cx-node-status.json#/$defs/node"}}}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/node/checkpoint:
    post:
      summary: Move the databases' write-ahead logs into their files.
      parameters: [{$ref: "#/components/parameters/DryRun"}]
      responses:
        "200":
          description: Done.
          content: {application/json: {schema: {$ref: "cx-node-checkpoint.json"}}}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/node/drain:
    get:
      summary: Whether the node is drained or in maintenance, by whom, why, until when.
      responses:
        "200": {$ref: "#/components/responses/Mode"}
        default: {$ref: "#/components/responses/Error"}
    post:
      summary: Pass new messages on, hand over what is queued, finish the rest. Survives a restart.
      parameters: [{$ref: "#/components/parameters/DryRun"}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/DrainRequest"}}}
      responses:
        "200": {$ref: "#/components/responses/Mode"}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/node/resume:
    post:
      summary: End a drain or maintenance; what it suspended goes on.
      parameters: [{$ref: "#/components/parameters/DryRun"}]
      responses:
        "200": {$ref: "#/components/responses/Mode"}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/leases:
    get:
      summary: The leases that this node has granted.
      parameters:
        - {name: agents, in: query, description: "1: those of agents with placement any, too", schema: {enum: [0, 1]}}
      responses:
        "200": {description: Leases., content: {application/json: {schema: {$ref: "node-leases.json"}}}}
        default: {$ref: "#/components/responses/Error"}
    post:
      summary: Another node asks for, renews and gives back the leases of its agents with placement any, all at once. Nodes only.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [ttl, claims, releases]
              additionalProperties: false
              properties:
                ttl: {type: string, description: 1s to 10s, examples: [6s]}
                claims: {type: array, maxItems: 4096, items: {$ref: "#/components/schemas/Claim"}}
                releases: {type: array, maxItems: 4096, items: {$ref: "#/components/schemas/Claim"}}
      responses:
        "200":
          description: This node's word about each claim, in their order.
          content:
            application/json:
              schema:
                type: object
                required: [node_id, expected, claims]
                properties:
                  node_id: {type: string}
                  expected: {type: integer, description: how many nodes the cluster has}
                  claims:
                    type: array
                    items:
                      type: object
                      required: [agent, granted, fence, last_fence, holder, holder_fence, expires_in_seconds]
                      properties:
                        agent: {type: string}
                        granted: {type: boolean}
                        fence: {type: integer}
                        last_fence: {type: integer}
                        holder: {type: string}
                        holder_fence: {type: integer}
                        expires_in_seconds: {type: number}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/starts:
    post:
      summary: Another node reports which messages start and are finished at its agents with placement any. Nodes only.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [starts, finished]
              properties:
                starts:
                  type: array
                  maxItems: 2000
                  items:
                    type: object
                    required: [message, delivery, attempt]
                    properties:
                      message: {type: string, description: RECEIVER/MESSAGE_ID, examples: [counter/order-1]}
                      delivery: {type: integer, minimum: 0, description: another one each time that the message is given to an agent}
                      attempt: {type: integer, minimum: 1, description: by what its host knows}
                finished: {type: array, maxItems: 2000, items: {type: string}}
      responses:
        "200":
          description: What this node knew of each message that starts, in their order.
          content:
            application/json:
              schema:
                type: object
                required: [node_id, starts]
                properties:
                  node_id: {type: string}
                  starts:
                    type: array
                    items:
                      type: object
                      required: [attempt, finished]
                      properties:
                        attempt: {type: integer, description: which attempt this is in the whole cluster}
                        finished: {type: boolean, description: it is done already}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/leases/{id}:
    parameters: [{name: id, in: path, required: true, schema: {type: string}}]
    post:
      summary: Grant or renew a lease here. The majority of the nodes decides, so ask all.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [owner, ttl]
              properties:
                owner: {type: string}
                ttl: {type: string, examples: [30s]}
                reason: {type: string}
                fence: {type: integer, minimum: 0}
                host: {type: string}
                boot_id: {type: string}
                pid: {type: integer}
      responses:
        "200": {description: This node's word., content: {application/json: {schema: {$ref: "node-lease.json"}}}}
        default: {$ref: "#/components/responses/Error"}
    delete:
      summary: Give a lease back, or with force revoke it.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                owner: {type: string}
                fence: {type: integer, minimum: 0}
                force: {type: boolean}
      responses:
        "200": {description: This node's word., content: {application/json: {schema: {$ref: "node-lease.json"}}}}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/agents:
    get:
      summary: The agents of this node, by id.
      parameters:
        - {name: state, in: query, schema: {$ref: "#/components/schemas/AgentState"}}
      responses:
        "200":
          description: The agents.
          content:
            application/json:
              schema:
                type: object
                required: [node_id, count, revision, agents]
                properties:
                  node_id: {type: string}
                  count: {type: integer}
                  revision: {type: integer, description: grows with each change of the registry}
                  agents: {type: array, items: {$ref: "cx-agent.json"}}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/agents/{id}:
    parameters: [{$ref: "#/components/parameters/AgentId"}]
    get:
      summary: One agent.
      responses:
        "200": {description: The agent., content: {application/json: {schema: {$ref: "cx-agent.json"}}}}
        default: {$ref: "#/components/responses/Error"}
    put:
      summary: Deploy an agent, or give it another spec; it is then started anew.
      parameters: [{$ref: "#/components/parameters/DryRun"}]
      requestBody:
        required: true
        content: {application/json: {schema: {oneOf: [{$ref: "#/components/schemas/Spec"}, {$ref: "#/components/schemas/SignedChange"}]}}}
      responses:
        "200": {$ref: "#/components/responses/AgentChange"}
        "202": {$ref: "#/components/responses/AgentChange"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      summary: Remove an agent. Its state directory stays.
      requestBody: {$ref: "#/components/requestBodies/Signed"}
      parameters:
        - {$ref: "#/components/parameters/DryRun"}
        - name: force
          in: query
          description: 1 lets queued and running messages fail; else the agent is `busy` while it has any.
          schema: {enum: [0, 1]}
      responses:
        "200":
          description: It is gone. One that was not there changes nothing.
          content: {application/json: {schema: {$ref: "#/components/schemas/Change"}}}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/agents/{id}/restart:
    post:
      summary: A new process. What was in flight is tried again.
      parameters: [{$ref: "#/components/parameters/AgentId"}, {$ref: "#/components/parameters/DryRun"}]
      responses:
        "200": {$ref: "#/components/responses/AgentChange"}
        "202": {$ref: "#/components/responses/AgentChange"}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/agents/{id}/suspend:
    post:
      summary: SIGSTOP when what is in flight is done; survives a restart of the node.
      requestBody: {$ref: "#/components/requestBodies/Signed"}
      parameters: [{$ref: "#/components/parameters/AgentId"}, {$ref: "#/components/parameters/DryRun"}]
      responses:
        "200": {$ref: "#/components/responses/AgentChange"}
        "202": {$ref: "#/components/responses/AgentChange"}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/agents/{id}/resume:
    post:
      summary: Go on after a suspend.
      requestBody: {$ref: "#/components/requestBodies/Signed"}
      parameters: [{$ref: "#/components/parameters/AgentId"}, {$ref: "#/components/parameters/DryRun"}]
      responses:
        "200": {$ref: "#/components/responses/AgentChange"}
        "202": {$ref: "#/components/responses/AgentChange"}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/messages:
    post:
      summary: Send one message, or up to 1000 as NDJSON.
      description: |
        An accepted message is on disk of the node that hosts its receiver, or of the node `kept_on`, before it is acknowledged. It
        is delivered at least once, not before its due time, and in order for each agent and node if the
        agent's `order` is strict. While an agent with placement any
        moves, what is sent to it may reach its new node before what was queued on the old one; what was
        queued keeps its order. A message id that is known already is a duplicate: nothing is worked on
        again, and the first one's result is given. With another receiver or other content it gets 409. The id of a
        cancelled message can be used again.

        A sender's certificate gets 403 for a `receiver` that it does not name, `capability:` included, and for
        another `sender` than `service/NAME`. It gets 409 for an id that somebody else has used.
      parameters:
        - name: wait
          in: query
          description: Wait so long for the result of a single message (a duration, at most 10m).
          schema: {type: string, examples: [5s]}
        - name: keep
          in: query
          description: With false, a message whose receiver is drained or away gets 503, and is not kept.
          schema: {type: boolean, default: true}
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/Message"}}
          application/x-ndjson: {schema: {type: string, description: one message a line}}
      responses:
        "200":
          description: The single message is done or failed; or, of NDJSON, one result a line, in order.
          content:
            application/json: {schema: {$ref: "#/components/schemas/SendResult"}}
            application/x-ndjson: {schema: {type: string}}
        "202":
          description: Accepted; with `wait`, not done in time.
          content: {application/json: {schema: {$ref: "#/components/schemas/SendResult"}}}
        default: {$ref: "#/components/responses/Error"}
    get:
      summary: Messages that this node keeps, the latest first.
      parameters:
        - {name: state, in: query, schema: {enum: [delayed, queued, in_flight, done, failed, cancelled]}}
        - {name: conversation, in: query, schema: {type: string}}
        - {name: agent, in: query, schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
      responses:
        "200":
          description: The messages.
          content:
            application/json:
              schema:
                type: object
                required: [messages, count]
                properties:
                  count: {type: integer}
                  messages: {type: array, items: {$ref: "cx-message.json"}}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/messages/stats:
    get:
      summary: Counts of messages. `lost` is counted anew from the rows; it is 0 unless a restore undid messages that nobody has retried.
      responses:
        "200":
          description: The counts.
          content:
            application/json:
              schema:
                type: object
                required: [queued, in_flight, done, failed, accepted_total, processed_total, failed_total,
                           duplicates_total, forwarded_total, retried_total, lost]
                additionalProperties: {type: [integer, string]}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/messages/{id}:
    parameters: [{$ref: "#/components/parameters/MessageId"}]
    get:
      summary: One message with its hops.
      description: |
        For a sender's certificate the node asks the other nodes, too, and finds only messages whose `by` is that
        service. If another node holds the message, its `content` is hidden. 503: no node that answered has it, and one
        did not answer.
      responses:
        "200": {description: The message., content: {application/json: {schema: {$ref: "cx-message.json"}}}}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/messages/{id}/retry:
    parameters: [{$ref: "#/components/parameters/MessageId"}, {$ref: "#/components/parameters/DryRun"}]
    post:
      summary: Queue a failed message again, at its old place.
      responses:
        "200":
          description: Queued; one that has not failed is left alone.
          content: {application/json: {schema: {$ref: "#/components/schemas/Change"}}}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/messages/{id}/cancel:
    parameters: [{$ref: "#/components/parameters/MessageId"}, {$ref: "#/components/parameters/DryRun"}]
    post:
      summary: Cancel a delayed, queued or failed message of this node.
      description: A sender's certificate cancels its own messages, on any node, and gets 404 for others.
      responses:
        "200":
          description: With any other `state` than cancelled, the message was left alone.
          content:
            application/json:
              schema:
                type: object
                required: [changed, message_id, state]
                properties:
                  changed: {type: boolean}
                  dry_run: {const: true}
                  message_id: {$ref: "#/components/schemas/MessageId"}
                  state: {enum: [cancelled, in_flight, done, queued, delayed]}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/messages/relay:
    post:
      summary: A drained node passes on the messages of its clients, for this node to deliver or keep.
      description: Body, `wait` and answers are those of `POST /api/v1/messages`. A node that is drained itself answers 503.
      parameters:
        - {name: by, in: query, description: "The sender, as `service/NAME`, if it has a sender's certificate.", schema: {type: string}}
      responses:
        "202":
          description: Accepted.
          content: {application/json: {schema: {$ref: "#/components/schemas/SendResult"}}}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/messages/{id}/withdraw:
    parameters: [{$ref: "#/components/parameters/MessageId"}, {$ref: "#/components/parameters/DryRun"}]
    post:
      summary: Another node passes on the cancel of a sender.
      parameters:
        - {name: by, in: query, required: true, description: "The sender, as `service/NAME`.", schema: {type: string}}
      responses:
        "200":
          description: As of a cancel. Without `state`, this node has no such message of that sender.
          content: {application/json: {schema: {$ref: "#/components/schemas/Change"}}}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/queues:
    get:
      summary: One queue an agent, and `to:RECEIVER` for what goes to other nodes.
      responses:
        "200":
          description: The queues.
          content:
            application/json:
              schema:
                type: object
                required: [node_id, queues, total]
                properties:
                  node_id: {type: string}
                  queues:
                    type: array
                    items:
                      type: object
                      required: [agent, queued, in_flight, oldest_seconds, done, failed]
                      properties:
                        agent: {type: string}
                        queued: {type: integer}
                        in_flight: {type: integer}
                        oldest_seconds: {type: number}
                        done: {type: integer}
                        failed: {type: integer}
                        delayed: {type: integer}
                        cancelled: {type: integer}
                  total:
                    type: object
                    required: [queued, in_flight]
                    additionalProperties: {type: integer}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/cluster:
    get:
      summary: What the gossip agent of the host knows, as cx-gossip members and status print it.
      parameters:
        - {name: members, in: query, schema: {type: boolean, default: true}, description: "false: the list is empty; digest and status are the same"}
      responses:
        "200":
          description: Members and status.
          content:
            application/json:
              schema:
                type: object
                required: [members, count, status]
                properties:
                  members: {type: array, items: {type: object}}
                  count: {type: integer}
                  digest: {type: string}
                  status: {type: object}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/beats/{id}:
    post:
      summary: A regular job of a service reports that it ran. Every node keeps the newest report.
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}, description: SERVICE.CHECK}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                at: {type: string, format: date-time, description: "when it ran; default: now"}
                failed: {type: boolean, description: the job failed}
                node_id: {type: string, description: where it failed}
                exit_status: {type: integer, minimum: 0, maximum: 255}
      responses:
        "200":
          description: It is on disk here.
          content:
            application/json:
              schema:
                type: object
                required: [changed, node_id, beat]
                properties:
                  changed: {type: boolean, description: "false: this node knew it, or a later one"}
                  node_id: {type: string}
                  beat: {type: string}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/runs:
    get:
      summary: The runs that this node knows, the newest first. `caxton runs` merges those of all nodes.
      parameters:
        - {name: name, in: query, schema: {type: string}, description: "a name, a service or a kind"}
        - {name: kind, in: query, schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, default: 200, maximum: 10000}}
        - {name: watched, in: query, schema: {type: boolean}, description: "instead: the `runs` of /api/v1/node"}
        - {name: newest, in: query, schema: {type: boolean}, description: "instead: the newest run of each name and kind"}
        - {name: after, in: query, schema: {type: integer}, description: "instead: what was stored after this `seq`, with details"}
        - {name: store, in: query, schema: {type: string}, description: the `store` that has given that `seq`}
      responses:
        "200":
          description: The runs.
          content:
            application/json:
              schema:
                type: object
                required: [runs, node_id, expected]
                properties:
                  runs: {type: array, items: {$ref: cx-run.json}}
                  store: {type: string}
                  seq: {type: integer}
                  more: {type: boolean}
                  node_id: {type: string}
                  expected: {type: integer, description: nodes of the cluster}
                  time: {type: string, description: the node's clock}
                  job_hosts: {$ref: cx-job-hosts.json}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/runs/{id}:
    get:
      summary: One run with the end of its output, and its journal. A viewer gets neither.
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
      responses:
        "200":
          description: The run, or an empty list.
          content:
            application/json:
              schema:
                type: object
                required: [runs, node_id, expected]
                properties:
                  runs: {type: array, items: {$ref: cx-run.json}}
                  node_id: {type: string}
                  expected: {type: integer, description: nodes of the cluster}
                  time: {type: string, description: the node's clock}
                  job_hosts: {$ref: cx-job-hosts.json}
        default: {$ref: "#/components/responses/Error"}
    put:
      summary: Store a run, unless the node has it with the same or a higher `rev`. Only its author can change a run.
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: cx-run.json}
      responses:
        "200":
          description: It is on disk here.
          content:
            application/json:
              schema:
                type: object
                required: [changed, node_id, expected]
                properties:
                  changed: {type: boolean}
                  node_id: {type: string}
                  expected: {type: integer, description: nodes of the cluster}
                  time: {type: string, description: the node's clock}
                  job_hosts: {$ref: cx-job-hosts.json}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/alerts:
    get:
      summary: What the watcher of this host has saved, for `cx-health alerts` on a workstation.
      parameters:
        - {name: history, in: query, schema: {type: string, examples: [24h]}, description: also the changes in this period}
      responses:
        "200":
          description: Also when the watcher is stopped.
          content:
            application/json:
              schema:
                type: object
                required: [state, silences, outbox, changes, watched]
                properties:
                  state: {type: [object, "null"], description: "the alerts as the watcher saves them; null before its first round"}
                  silences: {type: array, items: {type: object}, description: those in force}
                  outbox: {type: object, description: "how many notifications wait, by action"}
                  changes: {type: array, items: {type: object}}
                  watched: {type: boolean, description: the watcher runs}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/tasks:
    get:
      summary: The newest report of each maintenance task of this host. A viewer does not see what the findings say.
      responses:
        "200":
          description: As in cx-health-tasks.json, where the client adds the node's id.
          content:
            application/json:
              schema:
                type: object
                required: [tasks]
                properties:
                  tasks: {type: array, items: {type: object, required: [task, status, finished_at, summary, findings, report]}}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/silences:
    post:
      summary: Silence or acknowledge an alert. The owner of the silence is the name in the certificate.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [name, for_ms]
              properties:
                name: {type: string, description: 'of an alert, or "*"'}
                subject: {type: string}
                reason: {type: string}
                for_ms: {type: integer, minimum: 1, description: at most 90 days}
                until_over: {type: boolean, description: "only for what fires now, until it is resolved"}
                planned: {type: boolean, description: "its end repeats no alert, and waits for new results"}
      responses:
        "200":
          description: It is on disk here, and with every running watcher that `unconfirmed_by` does not list.
          content:
            application/json:
              schema:
                type: object
                required: [changed, id, name, owner, ends_at]
                properties:
                  changed: {type: boolean}
                  id: {type: string}
                  name: {type: string}
                  subject: {type: [string, "null"]}
                  owner: {type: string}
                  starts_at: {type: string, format: date-time}
                  ends_at: {type: string, format: date-time}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/silences/{id}:
    delete:
      summary: End a silence.
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
        - {name: force, in: query, schema: {type: boolean}, description: "somebody else's, too"}
      responses:
        "200":
          description: It is over.
          content:
            application/json:
              schema:
                type: object
                required: [changed, id, name, owner, ends_at]
                properties:
                  changed: {type: boolean}
                  id: {type: string}
                  name: {type: string}
                  subject: {type: [string, "null"]}
                  owner: {type: string}
                  starts_at: {type: string, format: date-time}
                  ends_at: {type: string, format: date-time}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/cluster/members/{id}:
    delete:
      summary: Declare a failed member as left. It counts for a majority until there is a farewell.
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
        - {name: prune, in: query, schema: {type: boolean}, description: forget the member at once}
      responses:
        "200":
          description: The gossip agent of this host has done it.
          content:
            application/json:
              schema:
                type: object
                required: [changed, node_id]
                properties:
                  changed: {type: boolean}
                  node_id: {type: string}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/cluster/members/{id}/ping:
    get:
      summary: Measure the round trip of gossip from this host to a member.
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
      responses:
        "200":
          description: The member has answered.
          content:
            application/json:
              schema:
                type: object
                required: [node_id, rtt_ms]
                properties:
                  node_id: {type: string}
                  rtt_ms: {type: number}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/steps:
    post:
      summary: Hands a signed order to root on this host, who runs its command once. `cx-config step` makes such orders.
      parameters:
        - {name: dry_run, in: query, schema: {type: boolean}, description: only ask whether the host would take an order with this text from the caller}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                order: {type: object, description: "text, certificate and signature"}
                text: {type: string, description: with dry_run}
      responses:
        "200":
          description: The step is recorded and started.
          content:
            application/json:
              schema:
                type: object
                required: [changed]
                properties:
                  changed: {type: boolean, description: "false: the order was taken before, and does not run again"}
                  id: {type: string, description: SHA-256 of the order's text}
                  dry_run: {type: boolean}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/steps/{id}:
    post:
      summary: Gives a step more input, and fetches its output and exit status. It waits up to a second for news.
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [message]
              properties:
                message: {type: string, description: "signed with the key that the order names, in base64"}
      responses:
        "200":
          description: What the step has printed since.
          content:
            application/json:
              schema:
                type: object
                required: [sealed]
                properties:
                  sealed: {type: string, description: "encrypted for that key, in base64"}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/cluster/farewells:
    post:
      summary: |
        A node left or was removed, and counts no longer for a majority. The node itself signed that, or an operator; any
        node may bring it, while the signer's certificate is valid.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [text, certificate, signature]
              properties:
                text: {type: string, examples: ['{"farewell":"node-3","at_ms":1766000000000}']}
                certificate: {type: string, description: of the signer; DER in base64}
                signature: {type: string, description: 'of "cx order 1", a line feed and the text; base64'}
      responses:
        "200":
          description: It is on disk here.
          content:
            application/json:
              schema:
                type: object
                required: [changed, node_id, left, expected]
                properties:
                  changed: {type: boolean, description: "false: this node knew it, or a later one"}
                  node_id: {type: string, description: the node that answers}
                  left: {type: string}
                  expected: {type: integer, description: how many nodes the cluster has}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/cluster/keyring:
    get:
      summary: |
        The keys by which gossip is encrypted, for a host that has its certificate and is to join. For
        certificates of nodes alone, operators are refused; every read is a line of the audit log
        (`read_keyring`). 404 when the node has no keys.
      responses:
        "200":
          description: The key ring, the primary key first.
          content:
            application/json:
              schema:
                type: object
                required: [cluster, gossip_keyring]
                properties:
                  cluster: {type: string}
                  gossip_keyring: {type: array, minItems: 1, items: {type: string, contentEncoding: base64}}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/cluster/reach:
    post:
      summary: |
        For a host that is about to join, with its node's certificate. This node connects to both addresses. The answer
        does not wait for that: the host sees whether the connections arrive.
      parameters: [{$ref: "#/components/parameters/DryRun"}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [gossip_addr, api_addr]
              properties:
                gossip_addr: {type: string}
                api_addr: {type: string}
      responses:
        "200":
          description: The connections are under way.
          content:
            application/json:
              schema:
                type: object
                required: [changed, node_id]
                properties:
                  changed: {type: boolean}
                  node_id: {type: string}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/cluster/crl:
    get:
      summary: The node's list of revoked certificates, and its own certificate. The CA reads them before it signs.
      responses:
        "200":
          description: crl_pem is null when the node has no list.
          content:
            application/json:
              schema:
                type: object
                required: [node_id, crl_pem, certificate_pem]
                properties:
                  node_id: {type: string}
                  crl_pem: {type: [string, "null"]}
                  certificate_pem: {type: string}
        default: {$ref: "#/components/responses/Error"}
    put:
      summary: |
        The CA's list of revoked certificates. The CA must have signed it. A list that lacks one of the node's revocations
        is never taken: it changes nothing, or is refused (409) if it has new ones too. Other nodes may bring it.
      parameters: [{$ref: "#/components/parameters/DryRun"}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [crl_pem]
              properties:
                crl_pem: {type: string}
      responses:
        "200":
          description: Whether the list was news.
          content:
            application/json:
              schema:
                type: object
                required: [changed, node_id]
                properties:
                  changed: {type: boolean}
                  enforced: {type: boolean, description: The node refuses every certificate on that list.}
                  node_id: {type: string}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/settings:
    get:
      summary: The version of the cluster's settings that this host has, and whether its daemons use it.
      parameters: [{name: history, in: query, description: 1 adds the orders of the versions that the host keeps., schema: {enum: [0, 1]}}]
      responses:
        "200":
          description: The fields about a version are null on a host that has none.
          content:
            application/json:
              schema:
                type: object
                required: [node_id, opted_in, following, version, id, rank, order, in_use, waiting_for, failed, overrides]
                properties:
                  node_id: {type: string}
                  opted_in: {type: boolean}
                  following: {type: boolean, description: "`cx-config follow` answers."}
                  version: {type: [integer, "null"]}
                  id: {type: [string, "null"], description: The SHA-256 of the order's text.}
                  rank: {type: [string, "null"], description: "EPOCH.FENCE, as in the gossip tag `settings`; null without opting in."}
                  by: {type: [string, "null"]}
                  at: {type: [string, "null"], format: date-time}
                  order: {type: [object, "null"], description: The signed manifest.}
                  countersignature: {type: [object, "null"]}
                  countersigned_by: {type: [string, "null"], description: The key id of the authority.}
                  in_use: {type: boolean, description: The host has a version and waiting_for is empty.}
                  waiting_for: {type: array, items: {enum: [follower, watcher, checks]}}
                  failed:
                    type: [object, "null"]
                    description: A valid version that could not be applied.
                    properties: {version: {type: integer}, id: {type: string}, reason: {type: string}}
                  overrides: {type: array, items: {type: string}, description: Local files that hide files of the settings.}
                  dropped:
                    type: array
                    description: Local service files that drop checks, jobs or backups of the settings.
                    items: {type: object, required: [file, message], properties: {file: {type: string}, message: {type: string}}}
                  synced_at: {type: [string, "null"], format: date-time, description: Null until the follower's first sync has ended.}
                  ca_url: {type: [string, "null"]}
                  ca_reached_at: {type: [string, "null"], format: date-time}
                  ca_error: {type: [string, "null"]}
                  issued: {type: [object, "null"], description: "On the CA's host: the certificates of people and other machines that end next."}
                  history: {type: array, items: {type: object}, description: The newest first.}
        default: {$ref: "#/components/responses/Error"}
    put:
      summary: |
        A version of the cluster's settings. The node hands it to root, who verifies it and puts it in force. A version
        that is not newer than the one in force is refused (409). There is no dry run.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/SettingsPackage"}}}
      responses:
        "200":
          description: The version is in force, durably.
          content:
            application/json:
              schema:
                type: object
                required: [changed, node_id, version, id]
                properties:
                  changed: {type: boolean}
                  node_id: {type: string}
                  version: {type: integer}
                  id: {type: string}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/settings/{id}:
    get:
      summary: The package of a version that this host keeps. Only owners and nodes get its secrets and its salt.
      parameters: [{name: id, in: path, required: true, schema: {type: string, pattern: "^[0-9a-f]{64}$"}}]
      responses:
        "200":
          description: The package.
          content: {application/json: {schema: {$ref: "#/components/schemas/SettingsPackage"}}}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/registry:
    get:
      summary: What other nodes pull when the tag `rev` of this node changes.
      responses:
        "200":
          description: The agents, without their commands.
          content:
            application/json:
              schema:
                type: object
                required: [node_id, revision, agents]
                properties:
                  node_id: {type: string}
                  revision: {type: integer}
                  agents:
                    type: array
                    items:
                      type: object
                      required: [id, capabilities, priority, placement, state]
                      properties:
                        id: {type: string}
                        capabilities: {type: array, items: {type: string}}
                        priority: {enum: [low, normal, critical]}
                        placement: {enum: [pinned, any]}
                        state: {$ref: "#/components/schemas/AgentState"}
                        fence: {type: integer, description: "placement any: of the lease; of two nodes that report it, the higher one hosts it"}
                  unable:
                    type: object
                    description: agents with placement any that this node can't run (no such program, max_agents), and which version of their specs
                    additionalProperties: {type: integer}
                  max_waits: {type: boolean, description: this node takes specs with max_waits}
                  due_times: {type: boolean, description: "this node takes messages with due times, and specs with workers, order, retry and status_word"}
                  protocols:
                    type: array
                    description: of agents that this node can run
                    items: {enum: [json, lines]}
                  witness:
                    type: object
                    description: for nodes only; this node takes no new order of an expired signer without witnesses
                    properties:
                      joined_ms: {type: integer, description: "when it joined or was restored, since 1970; 0: unknown"}
                  placed:
                    type: array
                    description: for nodes only; every agent with placement any of the cluster, as its last version
                    items:
                      type: object
                      required: [id, version, by, suspended, changed_at, spec]
                      properties:
                        id: {type: string}
                        version: {type: integer, minimum: 1, description: the higher one wins}
                        by: {type: string, description: "who signed it; of two equal versions, the greater one wins"}
                        suspended: {type: boolean}
                        changed_at: {type: string, format: date-time}
                        spec: {oneOf: [{type: "null"}, {$ref: "#/components/schemas/StoredSpec"}], description: "null: it was removed"}
                  orders:
                    type: object
                    description: for nodes only; of each agent in placed the signed orders that made its version, as JSON text
                    additionalProperties: {type: string}
        default: {$ref: "#/components/responses/Error"}
  /api/v1/debug/state:
    get:
      summary: The whole state, for people who look for a fault. Its shape is no promise.
      responses:
        "200": {description: State., content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}

components:
  requestBodies:
    Signed:
      description: |
        For agents with placement any. Without it the answer is 403 and has, beside "error", "sign": the fields that the
        order's text must have besides "agent" and "spec" (null: removed; left out where "of" is given).
      content: {application/json: {schema: {$ref: "#/components/schemas/SignedChange"}}}
  securitySchemes:
    mutualTLS: {type: mutualTLS}
  parameters:
    AgentId:
      {name: id, in: path, required: true, schema: {type: string, pattern: "^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$"}}
    MessageId: {name: id, in: path, required: true, schema: {$ref: "#/components/schemas/MessageId"}}
    DryRun:
      {name: dry_run, in: query, description: 1 says what would happen., schema: {enum: [0, 1]}}
  responses:
    Error:
      description: Why not.
      content: {application/json: {schema: {$ref: "cx-error.json"}}}
    Ready:
      description: Ready or not, and why.
      content:
        application/json:
          schema:
            type: object
            required: [ready, state, reasons]
            properties:
              ready: {type: boolean}
              state: {enum: [active, draining, drained, maintenance]}
              reasons: {type: array, items: {type: string}}
    Mode:
      description: The node's mode; after a change with `changed`.
      content:
        application/json:
          schema:
            type: object
            required: [state]
            properties:
              changed: {type: boolean}
              state: {enum: [active, draining, drained, maintenance]}
              mode: {enum: [drain, maintenance, null]}
              until: {type: [string, "null"]}
              reason: {type: [string, "null"]}
              owner: {type: [string, "null"]}
              suspended: {type: array, items: {type: string}}
    AgentChange:
      description: 200, it is so; 202 with `pending`, it is under way and the agent's state says how far.
      content:
        application/json:
          schema:
            type: object
            required: [changed, agent, revision]
            properties:
              changed: {type: boolean}
              pending: {type: boolean}
              dry_run: {type: boolean}
              revision: {type: integer}
              agent: {type: object}
  schemas:
    SettingsPackage:
      type: object
      required: [order, files]
      properties:
        order: {type: object, description: "Signed by an owner. Its text is the manifest, with the path, size and digest of each file."}
        countersignature: {type: object, description: Of the CA. With it the version outlasts its signer's certificate.}
        salt: {type: string, description: The key of the digests of secrets.}
        files: {type: object, additionalProperties: {type: string, contentEncoding: base64}, description: By path.}
    SignedChange:
      type: object
      required: [order]
      properties:
        spec: {$ref: "#/components/schemas/Spec"}
        order:
          type: object
          description: signed by the operator who calls; every node checks it
          required: [text, certificate, signature]
          properties:
            text: {type: string, description: 'JSON: {"agent","version","suspended","spec"} or {"agent","version","suspended","of"}'}
            certificate: {type: string, contentEncoding: base64, description: DER}
            signature: {type: string, contentEncoding: base64, description: 'of "cx order 1", a line feed and the text'}
    Claim:
      type: object
      required: [agent, fence]
      additionalProperties: false
      properties:
        agent: {type: string}
        fence: {type: integer, minimum: 0, description: 0 asks}
    AgentState: {enum: [starting, running, suspended, failed, stopped]}
    MessageId: {type: string, pattern: "^[A-Za-z0-9._:-]{1,128}$"}
    Change:
      type: object
      required: [changed]
      properties: {changed: {type: boolean}}
    DrainRequest:
      type: object
      additionalProperties: false
      properties:
        mode: {enum: [drain, maintenance], default: drain}
        duration_ms: {type: integer, minimum: 0, description: of maintenance; 0 until somebody ends it}
        allow: {type: array, items: {type: string}, description: operations that maintenance allows}
        suspend_below: {enum: [low, normal, critical], default: normal}
        reason: {type: string, maxLength: 512}
    Spec:
      type: object
      required: [command]
      additionalProperties: false
      properties: &spec_keys
        id: {type: string, description: as in the path}
        command:
          type: array
          description: argv; a first word without a slash is looked up in share/agents, then in PATH
          minItems: 1
          maxItems: 64
          items: {type: string, maxLength: 4096}
        protocol:
          enum: [json, lines]
          default: json
          description: >-
            json: a message a line. lines: the content alone as a line of text, and the next line that the program prints is
            the answer; in_flight is then 1
        capabilities: {type: array, maxItems: 32, items: {type: string}}
        priority: {enum: [low, normal, critical], default: normal}
        placement:
          enum: [pinned, any]
          default: pinned
          description: >-
            pinned: on the node that it is deployed on. any: the cluster runs one instance, on a live and active node that
            hashing picks; it moves with its queue when that node drains or dies, its state directory stays.
        env: {type: object, maxProperties: 64, additionalProperties: {type: string}}
        read:
          type: array
          description: >-
            absolute paths that the agent may read, beside the system, its program with the directory around it, and its state folder
          maxItems: 32
          items: {type: string, maxLength: 4096}
        write: {type: array, maxItems: 32, items: {type: string, maxLength: 4096}, description: the same to read and write}
        max_attempts: {type: integer, minimum: 1, maximum: 1000, default: 5}
        max_waits: {type: integer, minimum: 0, maximum: 100000, default: 0}
        workers: {type: integer, minimum: 1, maximum: 64, default: 1, description: processes that share the queue; the limits are of each}
        order:
          enum: [strict, any]
          description: >-
            strict: a message that is to be tried again holds up those behind it. any: it waits by itself. The default is any with
            retry or several workers, else strict
        retry:
          type: [object, "null"]
          description: the pauses between attempts, which double from pause to max_pause
          additionalProperties: false
          properties:
            pause: {type: string, default: 1s}
            max_pause: {type: string, default: 1h}
        status_word: {type: boolean, default: false, description: "protocol lines: each answer begins with done, failed or later"}
        limits:
          type: object
          additionalProperties: false
          properties:
            in_flight: {type: integer, minimum: 1, maximum: 256, default: 1}
            memory_bytes: {type: integer, minimum: 0, default: 0, description: 0 is half of the host's}
            open_files: {type: integer, minimum: 8, default: 256}
            processes: {type: integer, minimum: 4, default: 1024, description: with their threads}
            tmp_bytes: {type: integer, minimum: 4096, default: 268435456, description: of its /tmp}
            state_bytes:
              type: integer
              minimum: 0
              default: 0
              description: >-
                on disk, of its state directory; 0 is no limit. An agent above it is ended, with the reason in last_error, and
                starts again when there is room
            cpu_percent: {type: integer, minimum: 0, default: 0, description: 100 is one CPU; 0 is what others leave}
            message_timeout: {type: string, default: 30s}
    StoredSpec:
      type: object
      description: a Spec in an answer; the release that deployed it may know more keys
      required: [command]
      properties: *spec_keys
    Message:
      type: object
      required: [receiver]
      additionalProperties: false
      properties:
        receiver: {type: string, description: "an agent's id, or capability:NAME"}
        message_id: {$ref: "#/components/schemas/MessageId"}
        content: {description: any JSON of at most 256 KiB}
        performative: {type: string, pattern: "^[a-z_-]{1,32}$", default: request}
        sender: {type: string, maxLength: 128, description: default is the certificate's name}
        conversation_id: {type: string, maxLength: 128}
        delay: {type: string, description: "deliver it after this time, at most 3650d", examples: [10m]}
        due_at: {type: string, format: date-time, description: "deliver it at this time, instead of delay; one that has passed means at once"}
        hops: {type: array, maxItems: 8, description: from other nodes only}
    SendResult:
      type: object
      required: [message_id, status]
      properties:
        message_id: {$ref: "#/components/schemas/MessageId"}
        status: {enum: [accepted, done, failed, cancelled]}
        duplicate: {type: boolean}
        kept_on: {type: string, description: the node that keeps the message until its receiver is back}
        reply: {description: the agent's content}
        error: {type: [string, "null"]}
        latency_ms: {type: number}
