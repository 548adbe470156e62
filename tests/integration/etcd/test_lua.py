"""A client in nginx, whose JSON library prints 14 digits, gets every event."""

import shutil
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

import pytest

from testing.daemon import free_port
from testing.etcd import etcd_address
from testing.program import Program
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.etcd.situations import SITUATIONS, empty_store

MODULES = Path("/usr/lib/nginx/modules")
CONFIGURATION = """
load_module {modules}/ndk_http_module.so;
load_module {modules}/ngx_http_lua_module.so;
daemon off; master_process off; pid nginx.pid; error_log stderr;
events {{}}
http {{
    access_log off;
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .;
    scgi_temp_path .;
    server {{
        listen 127.0.0.1:{port};
        location /watch {{ content_by_lua_file {script}; }}
    }}
}}
"""

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(
        not (shutil.which("nginx") and (MODULES / "ngx_http_lua_module.so").exists()),
        reason="needs nginx with its Lua module, and lua-cjson",
    ),
]


@pytest.mark.parametrize("situation", SITUATIONS)
def test_each_resumed_watch_gets_its_event(tmp_path: Path, situation: str) -> None:
    port, script = free_port(), Path(__file__).with_name("resume.lua")
    (place := tmp_path / "nginx").mkdir()
    (place / "conf").write_text(CONFIGURATION.format(modules=MODULES, port=port, script=script))
    nginx = Program(place)
    with empty_store(tmp_path, situation) as node:
        nginx.run(["nginx", "-e", "stderr", "-p", str(place), "-c", "conf"])
        try:
            wait_until((place / "nginx.pid").exists, lambda: nginx.stderr)
            url = f"http://127.0.0.1:{port}/watch?port={etcd_address(node).rpartition(':')[2]}"
            with build_opener(ProxyHandler({})).open(url, timeout=TIMEOUT_S) as response:
                assert response.read().split() == [b"%d" % number for number in range(1, 201)]
        finally:
            nginx.kill_9()
