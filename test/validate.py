#!/usr/bin/python3
"""validate.py FILE: checks JSON against share/schemas, for all tests of a run.

Loading jsonschema takes longer than a hundred checks, so one process serves them all. It listens on 127.0.0.1
and writes the port to FILE. A question is `one NAME` or `lines NAME` (each line is a document), a new line, the JSON
and a NUL. The answer is `valid`, or each fault on a line. The process ends when FILE is gone, and removes it when
nobody has asked for a minute.

The schemas allow added fields, so that those of one release accept what the next one prints. Here they are closed: a
field that no schema describes is a fault. An object that lists only some of its fields says so with
`"additionalProperties": true`.
"""
import json
import os
import pathlib
import socket
import sys
import time

import jsonschema

SCHEMAS = pathlib.Path(__file__).resolve().parent.parent / "share" / "schemas"
IDLE_SECONDS = 60

validators = {}


def close(schema) -> None:
    """Leaves allOf, if, then, else, not and contains alone: each of them speaks of a part of an object."""
    if not isinstance(schema, dict):
        return
    if "properties" in schema:
        schema.setdefault("additionalProperties", False)
    for keyword in ("properties", "patternProperties", "$defs"):
        for part in schema.get(keyword, {}).values():
            close(part)
    for keyword in ("anyOf", "oneOf", "prefixItems"):
        for part in schema.get(keyword, []):
            close(part)
    for keyword in ("items", "additionalProperties"):
        close(schema.get(keyword))


def load_closed(uri: str) -> dict:
    schema = json.loads((SCHEMAS / uri.rsplit("/", 1)[1]).read_text())
    close(schema)
    return schema


def validator_of(name):
    if name not in validators:
        uri = (SCHEMAS / f"{name}.json").as_uri()
        schema = load_closed(uri)
        jsonschema.Draft202012Validator.check_schema(schema)
        validators[name] = jsonschema.Draft202012Validator(
            schema,
            resolver=jsonschema.RefResolver(uri, schema, handlers={"file": load_closed}),
            format_checker=jsonschema.FormatChecker(),
        )
    return validators[name]


def faults_of(question: str):
    head, text = question.split("\n", 1)
    kind, name = head.split(" ", 1)
    validator = validator_of(name)
    documents = [line for line in text.splitlines() if line] if kind == "lines" else [text]
    if not documents:
        yield f"{name}: nothing to check"
    for document in documents:
        try:
            instance = json.loads(document)
        except ValueError as error:
            yield f"{name}: not JSON: {error}: {document[:200]}"
            continue
        for error in validator.iter_errors(instance):
            where = "/".join(str(step) for step in error.absolute_path)
            yield f"{name}: /{where}: {error.message}"


def answer(connection):
    question = b""
    while not question.endswith(b"\0"):
        part = connection.recv(1 << 16)
        if not part:
            return
        question += part
    try:
        faults = list(faults_of(question[:-1].decode()))
    except Exception as error:  # a schema that is missing or wrong fails the test that asked for it
        faults = [f"{type(error).__name__}: {error}"]
    connection.sendall(("\n".join(faults) or "valid").encode())


def main():
    file = pathlib.Path(sys.argv[1])
    server = socket.create_server(("127.0.0.1", 0), backlog=128)
    server.settimeout(1)
    new = file.with_suffix(".new")
    new.write_text(f"{server.getsockname()[1]}\n")
    os.replace(new, file)
    asked = time.monotonic()
    is_leaving = False  # from then on, the file is that of the next validator
    while True:
        try:
            connection, _ = server.accept()
        except TimeoutError:
            if is_leaving or not file.exists():
                return
            if time.monotonic() - asked > IDLE_SECONDS:
                file.unlink(missing_ok=True)  # and one more second for those who have read it
                is_leaving = True
            continue
        with connection:
            connection.settimeout(30)
            try:
                answer(connection)
            except OSError as error:  # the one who asked is gone
                print(error, file=sys.stderr)
        asked = time.monotonic()


if __name__ == "__main__":
    main()
