"""The image's default for the admin port yields to every other source."""

import pytest

from regatta.cli.arguments.node_settings import gather
from regatta.config import FLAGS

IMAGE = {"REGATTA_DEFAULT_REST_ADDRESS": "http://:8079"}


def test_variable_replaces_default_but_does_not_count_as_given():
    node, _ = gather({}, IMAGE)
    assert (str(node.admin_port.address), node.admin_port.address_given) == (":8079", False)
    assert node.warnings == ()


@pytest.mark.parametrize("source", ["flag", "REST_ADDRESS", "REGATTA_REST_ADDRESS", "file"])
def test_other_sources_take_precedence_without_warning(source, tmp_path):
    (file := tmp_path / "config.yaml").write_text("rest: {address: 'localhost:1'}\n")
    flags = {"flag": ["--rest.address=localhost:1"], "file": [f"--config={file}"]}.get(source, [])
    node, _ = gather(FLAGS.read(flags)[0], IMAGE if flags else {**IMAGE, source: "localhost:1"})
    assert (str(node.admin_port.address), node.admin_port.address_given) == ("localhost:1", True)
    assert node.warnings == ()
