"""Records what a current Redis or Valkey writes and answers, as fixtures for the gate.

    python record_current.py PORT NAME FOLDER

The server at PORT is emptied. NAME is redis-7.4, redis-8 or valkey-9, and FOLDER is
crates/core/gateway/tests/current. crates/core/gateway/tests/gateway/current.rs describes the files.
"""

import sys
from pathlib import Path

from clients import Resp

LONG = "x" * 65
# The last time that a fixture's fields can be read is in the year 2096.
KEYS = f"""
SET string hello
RPUSH list a b 3
SADD set 1 2 3
ZADD sorted 1.5 a 2 b
HSET plain a 1
HSET small a 1 b 2 c 3
HPEXPIREAT small 4000000000001 FIELDS 1 a
HPEXPIREAT small 4000000005000 FIELDS 1 c
HSET wide a 1 b {LONG} c 3
HPEXPIREAT wide 4000000000001 FIELDS 2 a b
HPEXPIREAT wide 4000000007000 FIELDS 1 c
PEXPIREAT wide 4100000000000
XADD stream 1-1 a 1
XADD stream 1-2 a 2
XGROUP CREATE stream g 0
XREADGROUP GROUP g c STREAMS stream >
"""
KEYS_OF_REDIS_8 = """
ARSET array 0 hello 5 1.5 a-string-that-is-not-small
ARINSERT ring a b
VADD vectors VALUES 2 1 2 e
XADD released IDMP producer first * a 1
XGROUP CREATE released g 0
XREADGROUP GROUP g c STREAMS released >
"""
QUESTIONS = """
GET string
LRANGE list 0 -1
SMEMBERS set
ZRANGE sorted 0 -1 WITHSCORES
HGETALL plain
HMGET small a b c
HPEXPIRETIME small FIELDS 3 a b c
PEXPIRETIME small
HMGET wide a b c
HPEXPIRETIME wide FIELDS 3 a b c
XRANGE stream - +
XPENDING stream g
"""
COMMANDS = {
    "redis-7.4": """
HSET h a 1 b 2 c 3
HEXPIRE h 1000 FIELDS 2 a x
HEXPIRE none 1000 FIELDS 2 a x
HEXPIRE h -1 FIELDS 1 a
HEXPIRE h x FIELDS 1 a
HEXPIRE h 1000 FIELDS 0 a
HEXPIRE h 1000 FIELDS 2 a
HEXPIRE h 1000 NX XX FIELDS 1 a
HEXPIRE h 1000 NX FIELDS 1
HPEXPIREAT h 70368744177663 FIELDS 1 c
HPEXPIREAT h 70368744177664 FIELDS 1 c
HEXPIRE h 2000 GT FIELDS 3 a b c
HEXPIRE h 3000 LT FIELDS 3 a b c
HEXPIRE h 500 NX FIELDS 1 a
HTTL h FIELDS 4 a b c x
HTTL h FIELDS 0 a
HTTL h FOO 1 a
TTL h
OBJECT ENCODING h
HPERSIST h FIELDS 3 b b x
HEXPIRE h 500 XX FIELDS 2 a b
HPEXPIREAT h 4000000000001 FIELDS 2 a b
HEXPIRETIME h FIELDS 1 a
HINCRBY h a 1
HINCRBYFLOAT h a 0.5
HSET h b 5
HPEXPIRETIME h FIELDS 2 a b
EXPIRE h 100
COPY h copy
RENAME copy moved
HPEXPIRETIME moved FIELDS 2 a b
TTL moved
HDEL h b
PERSIST h
PERSIST h
HSCAN h 0 NOVALUES MATCH a
HEXPIRE h 0 FIELDS 3 a c c
EXISTS h
SADD s a
SSCAN s 0 NOVALUES
OBJECT ENCODING s
HTTL s FIELDS 1 a
RPUSH l a
OBJECT ENCODING l
ZADD z 1.5 a 2 b
ZRANK z a WITHSCORE
ZREVRANK z a WITHSCORE
ZRANK z x WITHSCORE
ZRANK z a FOO
ZRANK z a WITHSCORE x
XADD x 1-1 a 1
XREAD STREAMS x +
XADD x 1-2 a 2
XREAD STREAMS x none + +
XGROUP CREATE x g 0
XREADGROUP GROUP g c STREAMS x +
CLIENT KILL MAXAGE 100000
CLIENT KILL MAXAGE 0
EVAL return(redis.call('BLPOP','none',0)) 0
EVAL return(type(os.clock())) 0
""",
    "redis-8": """
HSETEX h PXAT 4000000000001 FIELDS 2 a 1 b 2
HSETEX h FNX FIELDS 2 a 1 c 3
HSETEX h FXX KEEPTTL FIELDS 1 a 5
HSETEX h FIELDS 1 b 6
HSETEX h FIELDS 1 c 7 EX 1000
HPEXPIRETIME h FIELDS 2 a b
HSETEX h FNX FXX FIELDS 1 a 1
HSETEX h EX 1 PX 1 FIELDS 1 a 1
HSETEX h FOO FIELDS 1 a 1
HSETEX h FIELDS 2 a 1
HSETEX h FIELDS 0 a 1
HGETEX h EXAT 4000000002 FIELDS 2 b x
HGETEX h PERSIST FIELDS 1 a
HGETEX h EX 1 PERSIST FIELDS 1 a
HPEXPIRETIME h FIELDS 2 a b
HGETEX h EX 0 FIELDS 1 b
HGETDEL h FIELDS 3 a b c
EXISTS h
HSETEX h EX 0 FIELDS 1 a 1
EXISTS h
MSETEX 2 m abc n 2 NX PXAT 4000000000001
MSETEX 2 m 1 o 2 NX
MSETEX 1 n zz XX KEEPTTL
MSETEX 3 m 1 n 2
MSETEX 0 m 1
MGET m n o
PEXPIRETIME n
SET o 5q
BITOP DIFF d m n o
GET d
BITOP DIFF1 d m n o
GET d
BITOP ANDOR d m n o
GET d
BITOP ONE d m n o
GET d
BITOP DIFF d m
XADD x 1-1 a 1
XADD x 1-2 a 1
XADD x 1-3 a 1
XADD x 1-4 a 1
XADD x 1-5 a 1
XGROUP CREATE x g 0
XGROUP CREATE x other 0
XREADGROUP GROUP g c COUNT 4 STREAMS x >
XREADGROUP GROUP other c COUNT 4 STREAMS x >
XACKDEL x g ACKED IDS 3 1-2 1-5 9-9
XACKDEL x other ACKED IDS 1 1-2
XACKDEL x none IDS 1 1-1
XDELEX x ACKED IDS 2 1-1 1-5
XDELEX x DELREF IDS 2 1-3 1-3
XDELEX none IDS 1 1-1
XDELEX x IDS 2 1-1
XACK x g 1-4
XACK x other 1-4
XTRIM x MAXLEN 1 ACKED
XRANGE x - +
XADD x DELREF MAXLEN 2 1-6 a 1
XPENDING x g
XRANGE x - +
""",
    "valkey-9": """
HSETEX h XX FIELDS 1 a 1
HSETEX h NX PXAT 4000000000001 FIELDS 1 a 1
HSETEX h NX FIELDS 1 b 1
HPEXPIRETIME h FIELDS 2 a b
""",
}


def lines(text: str) -> list[str]:
    return text.strip().splitlines()


def raw_reply(server: Resp) -> bytes:
    """The bytes of the next reply."""
    head = server.file.readline()
    count = int(head[1:]) if head[:1] in b"$*" else -1
    if head.startswith(b"$") and count >= 0:
        return head + server.file.read(count + 2)
    return head + b"".join(raw_reply(server) for _ in range(count))


def transcript(server: Resp, commands: list[str]) -> str:
    out = ""
    for command in commands:
        words = command.split()
        request = "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
        server.socket.sendall(f"*{len(words)}\r\n{request}".encode())
        reply = raw_reply(server).replace(b"\r\n", b"|").decode("latin-1")
        out += f"{command}\n  {reply.encode('unicode_escape').decode()}\n"
    return out


def main(server: Resp, name: str, folder: Path) -> None:
    keys, questions = lines(KEYS), lines(QUESTIONS)
    if name == "redis-8":
        keys += lines(KEYS_OF_REDIS_8)
        questions += ["XRANGE released - +"]
    server.must("FLUSHALL", *keys)
    if name == "redis-8":
        server.must(f"XNACK released g FAIL IDS 1 {server('XRANGE', 'released', '-', '+')[0][0]}")
    server.must("SAVE")
    saved = Path(server("CONFIG", "GET", "dir")[1], "dump.rdb")
    (folder / f"{name}.rdb").write_bytes(saved.read_bytes())
    dumped = sorted({question.split()[1] for question in questions})
    payloads = [f"{key} {server('DUMP', key).encode('latin-1').hex()}\n" for key in dumped]
    (folder / f"{name}.dumps.txt").write_text("".join(payloads))
    (folder / f"{name}.keys.txt").write_text(transcript(server, questions))
    server.must("FLUSHALL")
    (folder / f"{name}.commands.txt").write_text(transcript(server, lines(COMMANDS[name])))


main(Resp(int(sys.argv[1])), sys.argv[2], Path(sys.argv[3]))
