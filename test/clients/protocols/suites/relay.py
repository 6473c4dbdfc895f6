"""A MySQL proxy that sends lock statements to this server and all others to MariaDB.

It is for test suites that use tables and locks on one connection.

usage: relay.py HOST PORT MARIADB OURS
The last two are commands that serve on this port of 127.0.0.11 and 127.0.0.12.
"""

import asyncio
import re
import shlex
import sys

SERVERS = ("127.0.0.11", "127.0.0.12")
LOCKS = re.compile(rb"_LOCKS?\s*\(|CONNECTION_ID\s*\(", re.IGNORECASE)
QUIT, QUERY, PREPARE, CLOSE = 0x01, 0x03, 0x16, 0x19
SETTINGS = re.compile(rb"\s*SET\s", re.IGNORECASE)  # sent to both servers, since sql_mode changes what || means
BY_STATEMENT = {0x17, 0x18, CLOSE, 0x1A, 0x1C}  # commands that start with a statement ID
MULTI_STATEMENTS = 0x03  # in the third byte of the capability flags
OURS = 1 << 30  # marks the ID of a statement that our server prepared


async def packet(source: asyncio.StreamReader) -> bytes:
    header = await source.readexactly(4)
    return header + await source.readexactly(int.from_bytes(header[:3], "little"))


def common(greeting: bytes, other: bytes) -> bytes:
    """Returns the handshake with the capabilities of both servers, plus multi-statements."""
    result = bytearray(greeting)
    here, there = (g.index(0, 5) + 1 + 4 + 8 + 1 for g in (greeting, other))
    for i in (0, 1, 5, 6):
        result[here + i] &= other[there + i] | (MULTI_STATEMENTS if i == 5 else 0)
    result[here + 14 : here + 18] = bytes(4)  # MariaDB's extended capabilities
    return bytes(result)


async def serve(client: asyncio.StreamReader, to_client: asyncio.StreamWriter, port: int) -> None:
    ends = [await asyncio.open_connection(host, port) for host in SERVERS]
    prepares = False
    to_drop = 0  # our responses to SET, which are dropped in favour of MariaDB's

    async def replies(source: asyncio.StreamReader, ours: bool) -> None:
        nonlocal prepares, to_drop
        while data := await source.read(1 << 16):
            while ours and to_drop and data:
                to_drop -= 1
                data = data[4 + int.from_bytes(data[:3], "little") :]
            if not data:
                continue
            if ours and prepares and data[4] == 0:
                data = data[:5] + (int.from_bytes(data[5:9], "little") | OURS).to_bytes(4, "little") + data[9:]
            prepares = prepares and not ours
            to_client.write(data)
            await to_client.drain()

    async def requests() -> None:
        nonlocal prepares, to_drop
        while True:
            data = await packet(client)
            command, ours = data[4], False
            if command in (QUERY, PREPARE):
                ours = LOCKS.search(data) is not None
                prepares = ours and command == PREPARE
                if command == QUERY and not ours and SETTINGS.match(data, 5):
                    to_drop += 1
                    ends[True][1].write(data)
            elif command in BY_STATEMENT and int.from_bytes(data[5:9], "little") & OURS:
                ours = True
                data = data[:5] + (int.from_bytes(data[5:9], "little") ^ OURS).to_bytes(4, "little") + data[9:]
            ends[ours][1].write(data)
            if command == QUIT:
                return

    try:
        greetings = [await packet(source) for source, _ in ends]
        to_client.write(common(*greetings))
        login = await packet(client)
        for _, to in ends:
            to.write(login)
        greetings = [await packet(source) for source, _ in ends]
        to_client.write(greetings[0] if greetings[1][4] == 0 else greetings[1])
        tasks = [asyncio.create_task(t) for t in (requests(), replies(ends[0][0], False), replies(ends[1][0], True))]
        _, rest = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        for task in rest:
            task.cancel()
    except (OSError, asyncio.IncompleteReadError):
        pass
    finally:
        for _, to in [*ends, (client, to_client)]:
            to.close()


async def main(host: str, port: int, *commands: str) -> None:
    for address, command in zip(SERVERS, commands, strict=True):
        started = await asyncio.create_subprocess_exec(*shlex.split(command))
        while started.returncode is None:
            try:
                _, probe = await asyncio.open_connection(address, port)
                probe.close()
                break
            except OSError:
                await asyncio.sleep(0.1)
    server = await asyncio.start_server(lambda r, w: serve(r, w, port), host, port)
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], int(sys.argv[2]), *sys.argv[3:]))
