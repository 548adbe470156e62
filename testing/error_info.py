"""Reads the details of a gRPC error with Google's messages, as a stock client does."""

import grpc
from google.rpc.error_details_pb2 import ErrorInfo
from google.rpc.status_pb2 import Status


def error_info(error: grpc.RpcError) -> ErrorInfo:
    """Return an error's ErrorInfo, after checking that its status agrees with the call."""
    [encoded] = (
        value for key, value in error.trailing_metadata() if key == "grpc-status-details-bin"
    )
    status, info = Status.FromString(encoded), ErrorInfo()
    assert (status.code, status.message) == (error.code().value[0], error.details())
    [detail] = status.details
    assert detail.Unpack(info)
    assert info.domain == "regatta"
    return info
