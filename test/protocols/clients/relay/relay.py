"""Takes turns by GET_LOCK, through PyMySQL. The lock is lost when the connection breaks, and nothing else tells."""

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
            pass  # the next one


def ask(expression):
    with connection.cursor() as cursor:
        cursor.execute("SELECT " + expression)
        return cursor.fetchone()[0]


connection = connect()
while say("ready"):
    try:
        if ask("GET_LOCK('relay', 5)") == 1:
            try:
                while say("in") == "stay":
                    ask("IS_USED_LOCK('relay')")
            finally:
                say("out")
            ask("RELEASE_LOCK('relay')")
    except pymysql.MySQLError:
        connection.close() if connection.open else None
        connection = connect()
