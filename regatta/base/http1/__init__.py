"""HTTP/1.1 without sockets.

An Http1Session is the server side of one connection. It uses the same native handler and the same
Call objects as the sessions of HTTP/2.

The modules are compiled; their source is in the same directory under ext/ (ext/regatta/base/http1).
"""

from regatta.base.http1._session import Http1Session

__all__ = ["Http1Session"]
