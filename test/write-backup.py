#!/usr/bin/python3
"""write-backup.py FORMAT DIRECTORY KEYS <ENTRIES: signs whatever it is given as a backup of prod/node-1, by doc/contributing/backup-format.md.

ENTRIES is a JSON list. An entry has the keys of a listing, of which only `name` is needed, and `text`, a file's content.
In format 2, `entries` is a folder's listing, `repeat` names that so many times, and `zeros` is a pack of so many bytes that
the index calls small. In format 1, `in_tar` has what the tar header says otherwise than the index.
"""
import base64
import hashlib
import io
import json
import subprocess
import sys
import tarfile
from pathlib import Path

FORMAT, REPO, KEYS = int(sys.argv[1]), Path(sys.argv[2], "prod/node-1"), Path(sys.argv[3])
ID, CREATED = "20240101T000000Z-node-1-full-0000", "2024-01-01T00:00:00Z"
TAR_TYPES = {"file": b"0", "hard_link": b"1", "link": b"2", "character_device": b"3", "folder": b"5"}
LOOP = "0" * 32  # the id of the first listing that names it
pieces = {}  # by id


def run(*command, data):
    return subprocess.run(command, input=data, stdout=subprocess.PIPE, check=True).stdout


def sha256(data):
    return hashlib.sha256(data).hexdigest()


def line(value):
    return json.dumps(value, separators=(",", ":")).encode() + b"\n"


def compress(data):
    return run("zstd", "-1c", f"--stream-size={len(data)}", data=data)


def seal(data):
    return run("age", "-R", KEYS / "recipients.txt", data=compress(data))


def put(key, data):
    (REPO / key).parent.mkdir(parents=True, exist_ok=True)
    (REPO / key).write_bytes(data)


def sign(key, data):
    put(key, data)
    run("minisign", "-S", "-W", "-s", KEYS / "sign.key", "-m", REPO / key, data=b"")
    return (REPO / f"{key}.minisig").read_bytes()


def complete(entry):
    text = entry.get("text", "").encode()
    usual = {"type": "file", "mode": "0755", "uid": 0, "gid": 0, "mtime": 0, "mtime_ns": 0}
    return usual | {"size": len(text), "sha256": sha256(text)} | entry | {"text": text}


def add_piece(data):
    piece = LOOP if LOOP.encode() in data and LOOP not in pieces else sha256(data)[:32]
    pieces[piece] = data
    return piece


def add_listing(entries):
    lines = b""
    for entry in map(complete, entries):
        is_file = entry["type"] == "file"
        keys = ["name", "name_base64", "type", "mode", "uid", "gid", "mtime", "mtime_ns"]
        keys += ["size", "sha256"] * is_file + ["target", "device", "attributes", "pieces"]
        if is_file:
            entry.setdefault("pieces", [add_piece(entry["text"] + bytes(entry.get("zeros", 0)))])
        elif entry["type"] == "folder":
            entry.setdefault("pieces", [add_listing(entry["entries"])] * entry.get("repeat", 1) if "entries" in entry else [])
        lines += line({key: entry[key] for key in keys if key in entry})
    return add_piece(lines)


def write_format_2(entries):
    top = add_piece(add_listing(entries).encode() + b"\n")
    lines = b""
    for piece, data in pieces.items():
        pack = seal(line([len(data)]) + data)
        put(f"v2/packs/{sha256(pack)[:2]}/{sha256(pack)}.zst.age", pack)
        size = min(len(data), 1 << 20)
        lines += line({"pack": sha256(pack), "size": size, "stored_bytes": len(pack), "spare": False, "pieces": [piece]})
    index = compress(lines + line({"signature": base64.b64encode(sign("../lines", lines)).decode()}))
    for name in "lines", "lines.minisig":
        (REPO.parent / name).unlink()
    for folder in "index", "spare":
        put(f"v2/{folder}/{sha256(index)}.ndjson.zst", index)
    uses = compress(((1 << len(pieces)) - 1).to_bytes((len(pieces) + 7) // 8, "little"))
    component = {"lists": [top], "packs": len(pieces), "stored_bytes": 1, "uses": base64.b64encode(uses).decode()}
    return component, {"indexes": [{"sha256": sha256(index), "stored_bytes": len(index), "pieces": len(pieces)}]}


def write_format_1(entries):
    stream, lines = io.BytesIO(), b""
    for entry in map(complete, entries):
        told = entry | entry.get("in_tar", {})
        header = tarfile.TarInfo(told["name"])
        header.type, header.mode, header.size = TAR_TYPES[told["type"]], int(told["mode"], 8), len(told["text"])
        header.linkname = told.get("target", "")
        header.pax_headers = {"path": told["name"], "mtime": "0"}
        stream.write(header.tobuf(tarfile.PAX_FORMAT) + told["text"] + bytes(-header.size % 512))
        keys = ["type", "mode", "uid", "gid", "size"]
        listed = {"component": "agent_state", "path": entry["name"]} | {key: entry[key] for key in keys}
        listed |= {"mtime": "1970-01-01T00:00:00Z", "mtime_ns": 0}
        listed |= {key: entry[key] for key in ["sha256"] * (entry["type"] == "file") + ["target", "device"] if key in entry}
        lines += line(listed | {"segments": ["1" * 64]})

    def store(key, data):
        stored = seal(data)
        put(key, stored)
        return {"size": len(data), "stored_bytes": len(stored), "sha256": sha256(stored)}

    parts = {"1" * 64: stream.getvalue(), "2" * 64: bytes(1024)}
    segments = [{"id": name} | store(f"segments/{name[:2]}/{name}.zst.age", data) for name, data in parts.items()]
    return {"segments": segments}, {"index": store(f"backups/{ID}/index.ndjson.zst.age", lines)}


def main():
    entries = json.load(sys.stdin)
    files = [entry for entry in map(complete, entries) if entry["type"] == "file"]
    counts = {"files": len(files), "bytes": sum(len(entry["text"]) for entry in files)}
    component, rest = (write_format_1 if FORMAT == 1 else write_format_2)(entries)
    host = {"cluster": "prod", "node_id": "node-1", "created_at": CREATED}
    manifest = {"format": FORMAT, "id": ID, "type": "full", "parent": None, "version": "0"} | host | counts | rest
    put("repo.json", line({"format": 1, "sign_key": (KEYS / "sign.pub").read_text().split()[-1]} | host))
    manifest["components"] = [{"name": "agent_state"} | counts | component]
    signature = sign(f"{'v2/' * (FORMAT - 1)}backups/{ID}/manifest.json", line(manifest))
    if FORMAT == 2:
        put(f"v2/backups/{ID}/spare", line(manifest) + signature)


main()
