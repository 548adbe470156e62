"""A Flask application that serves values from a mirror, for gunicorn and uWSGI."""

import os

from flask import Flask

from regatta_client import Client

client = Client(os.environ["FLAGS_ADDRESS"], ca=os.environ["FLAGS_CA"])
table = client.table(os.environ["FLAGS_TABLE"])
mirror = table.mirror()
table.get("a")  # leaves an idle connection, which the workers must not share
app = Flask(__name__)


@app.get("/")
def show():
    return {"worker": os.getpid(), "a": mirror["a"].decode(), "age_s": mirror.age_s}


@app.get("/stored")
def show_stored():
    return {"worker": os.getpid(), "a": table["a"].decode()}
