"""Takes a service through its life with Docker's SDK for Python."""

import os
import time
import unittest

import docker
from docker.types import ConfigReference, EndpointSpec, SecretReference, UpdateConfig

check = unittest.TestCase()
client = docker.from_env()
image = os.environ["REGISTRY"] + "/app"


def wait_for(find):
    deadline = time.monotonic() + 60
    while not (found := find()):
        check.assertLess(time.monotonic(), deadline)
        time.sleep(0.1)
    return found


def container_of(service, tag):
    tasks = wait_for(lambda: [
        t for t in service.tasks({"desired-state": "running"})
        if t["Status"]["State"] == "running" and t["Spec"]["ContainerSpec"]["Image"].startswith(f"{image}:{tag}")
    ])
    return client.containers.get(tasks[0]["Status"]["ContainerStatus"]["ContainerID"])


check.assertEqual([n.id for n in client.nodes.list(filters={"role": "manager"})], [client.info()["Swarm"]["NodeID"]])

# The SDK sends only the settings that it is given.
before = client.swarm.attrs
client.swarm.update(rotate_worker_token=True)
check.assertNotEqual(client.swarm.attrs["JoinTokens"]["Worker"], before["JoinTokens"]["Worker"])
check.assertEqual(client.swarm.attrs["Spec"]["Dispatcher"], before["Spec"]["Dispatcher"])

network = client.networks.create("py", driver="overlay", check_duplicate=True)
volume = client.volumes.create("py")
secret = client.secrets.create(name="py", data=b"secret ")
config = client.configs.create(name="py", data=b"config")
service = client.services.create(
    image + ":1", name="py", networks=["py"], mounts=["py:/data:rw"], constraints=["node.role==manager"],
    secrets=[SecretReference(secret.id, "py")], configs=[ConfigReference(config.id, "py")],
    endpoint_spec=EndpointSpec(ports={8081: 80}), update_config=UpdateConfig(monitor=10**8),
)
check.assertEqual(container_of(service, 1).exec_run("cat /run/secrets/py /py"), (0, b"secret config"))
wait_for(lambda: b"".join(service.logs(stdout=True)) == b"hello\n")

# An update sends back all that it read.
service.reload()
service.update(image=image + ":2", constraints=["node.role==manager"])
check.assertEqual(container_of(service, 2).exec_run(["sh", "-c", "echo $VERSION; cat /py; exit 3"]), (3, b"2\nconfig"))
with check.assertRaisesRegex(docker.errors.APIError, "update out of sequence"):
    service.scale(0)
wait_for(lambda: service.reload() or service.attrs["UpdateStatus"]["State"] == "completed")
service.scale(0)
wait_for(lambda: not service.tasks({"desired-state": "running"}))

for made in service, secret, config, network:
    made.remove()
    with check.assertRaises(docker.errors.NotFound):
        made.reload()
check.assertIn(volume, client.volumes.list())
