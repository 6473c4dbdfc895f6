"""The GET_LOCK client of TestRelay. A broken connection is the only sign of a lost lock."""

import itertools
import sys

import pymysql

nodes = itertools.cycle(sys.argv[1:])


def say(word):
    print(word, flush=True)
    return sys.stdin.readline().strip()


def connect():
    while True:
        try:
            return pymysql.connect(host=next(nodes), port=3306, user="python")
        except pymysql.MySQLError:
            pass  # try the next node


def query(expression):
    with connection.cursor() as cursor:
        cursor.execute("SELECT " + expression)
        return cursor.fetchone()[0]


connection = connect()
while say("ready"):
    try:
        if query("GET_LOCK('relay', 5)") == 1:
            try:
                while say("in") == "stay":
                    query("IS_USED_LOCK('relay')")
            finally:
                say("out")
            query("RELEASE_LOCK('relay')")
    except pymysql.MySQLError:
        connection.close() if connection.open else None
        connection = connect()
