"""Lets clients reconnect in a forked child process."""

import os
import sys
import threading  # noqa: F401  # registers its own handler first, so that ours may start threads
import weakref
from collections.abc import Callable
from functools import partial
from types import ModuleType
from typing import Any, Protocol

from regatta_client.green import reinit_after_fork
from regatta_client.openssl_forks import guards


class Forked(Protocol):
    """An object with state that a child cannot use: connections, or a lock that may be held."""

    def after_fork(self) -> None:
        """Replace that state. Called in the child."""


inherited: list[object] = []  # gRPC channels, kept because freeing them may hang in a child
_holders: weakref.WeakSet[Forked] = weakref.WeakSet()
_process_id = os.getpid()
# Whether uWSGI has yet to fork its workers. It forks without Python's fork hooks, so a thread that
# holds the GIL at that moment would block the worker forever.
is_preloading = False
_after_preloading: list[Callable[[], object]] = []


def register(holder: Forked) -> None:
    """Register *holder*, so that its after_fork() is called in each child while it is alive."""
    _holders.add(holder)


def after_preloading(job: Callable[[], object]) -> None:
    """Register *job* to run in each uWSGI worker before the worker serves requests."""
    _after_preloading.append(job)


def _notify_all() -> None:
    global _process_id
    if _process_id != os.getpid():
        _process_id = os.getpid()
        for holder in list(_holders):
            holder.after_fork()


def _start_worker(other_hook: Callable[[], object] | None) -> None:
    """Run the post-fork jobs of a uWSGI worker. Without a master, the first one was not forked."""
    global is_preloading
    reinit_after_fork()
    _notify_all()
    is_preloading = False
    while _after_preloading:
        _after_preloading.pop(0)()
    if other_hook is not None:
        other_hook()


class _Uwsgi(ModuleType):
    """The module `uwsgi`, which has only one hook. Setting it later must not remove ours."""

    def __setattr__(self, name: str, value: Any) -> None:
        is_hook = name == "post_fork_hook"
        super().__setattr__(name, partial(_start_worker, value) if is_hook else value)


def _hook_into_uwsgi(uwsgi: Any) -> None:
    global is_preloading
    is_spooler = hasattr(uwsgi, "i_am_the_spooler") and uwsgi.i_am_the_spooler()
    if not (uwsgi.worker_id() or uwsgi.mule_id() or is_spooler):
        is_preloading, uwsgi.__class__ = True, _Uwsgi
        uwsgi.post_fork_hook = getattr(uwsgi, "post_fork_hook", None)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=guards.before_fork,
        after_in_parent=guards.release,
        after_in_child=guards.after_fork_in_child,
    )
    os.register_at_fork(after_in_child=_notify_all)
if hasattr(sys.modules.get("uwsgi"), "worker_id"):
    _hook_into_uwsgi(sys.modules["uwsgi"])
