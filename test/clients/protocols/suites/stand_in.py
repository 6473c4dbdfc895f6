"""Starts the server under test in place of redis-server, valkey-server or mysql-server.

Some suites start those programs themselves, so this script accepts their arguments, or a
configuration on standard input. It runs $SUITE_SERVER, after filling in {host}, {port} and {data},
and forwards connections from the Unix socket.
"""

import asyncio
import os
import shlex
import signal
import socket
import sys


def settings(words: list[str]) -> dict[str, str]:
    """Reads --name value, or lines of a file that is given as "-"."""
    if words and words[0] == "-":
        lines = [line.split(maxsplit=1) for line in sys.stdin]
        return {line[0]: line[1].strip() for line in lines if len(line) == 2}
    found = {}
    for i, word in enumerate(words):
        if word.startswith("--"):
            found[word[2:]] = words[i + 1] if i + 1 < len(words) else ""
    return found


def free_port(host: str) -> int:
    with socket.socket() as s:
        s.bind((host, 0))
        port: int = s.getsockname()[1]
        return port


async def copy(source: asyncio.StreamReader, to: asyncio.StreamWriter) -> None:
    try:
        while data := await source.read(1 << 16):
            to.write(data)
            await to.drain()
    except OSError:
        pass
    finally:
        to.close()


async def serve(wanted: dict[str, str]) -> None:
    name = os.path.basename(sys.argv[0]).removesuffix("-server").capitalize()
    print(f"oO0OoO0OoO0Oo {name} is starting oO0OoO0OoO0Oo", flush=True)
    host = wanted.get("bind") or "127.0.0.1"
    port = int(wanted.get("port") or 6379) or free_port(host)
    server = await asyncio.create_subprocess_exec(
        *shlex.split(os.environ["SUITE_SERVER"].format(host=host, port=port, data=os.environ["DATA"])), stdout=sys.stderr
    )
    for end in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(end, server.kill)

    async def forward(source: asyncio.StreamReader, to: asyncio.StreamWriter) -> None:
        replies, requests = await asyncio.open_connection(host, port)
        await asyncio.gather(copy(source, requests), copy(replies, to))

    while server.returncode is None:
        try:
            _, probe = await asyncio.open_connection(host, port)
            probe.close()
            break
        except OSError:
            await asyncio.sleep(0.01)
    if path := wanted.get("unixsocket"):
        await asyncio.start_unix_server(forward, path)
    print("Ready to accept connections", flush=True)
    await server.wait()


if __name__ == "__main__":
    asyncio.run(serve(settings(sys.argv[1:])))
