"""Requests the pages of many keys together, before a thread reads or writes them one by one.

This uses a read snapshot of its own, so damage and errors have no effect on the caller.
"""
from libc.stdint cimport uint32_t, uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._env cimport Environment
from regatta.storage._lanes cimport Item, Lanes

# For an item that the state machine has picked, and the next ones of all lanes. Items of *kind* have commands.
cdef void prefetch_items(Environment environment, Lanes *lanes, const Item *item, uint32_t kind) noexcept nogil
# For an encoded mvcc.v1.Txn, or with *is_etcd* a TxnRequest of etcd's API.
cdef void prefetch_txn(Environment environment, uint64_t table, Slice txn, bint is_etcd) noexcept nogil
