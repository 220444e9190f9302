"""Records in a ConfigMap that the cluster exists. Its pods then join, but never bootstrap, even without any volume.

This is a startup probe, so no pod is ready before the record is written. The arguments are the ConfigMap's name, and
the port of /readyz.
"""

import http.client
import json
import os
import ssl
import sys
from pathlib import Path

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
ASK_SECONDS_MAX = 10


def check_ready(port: int) -> None:
    """An earlier record would keep a founder that restarts from completing the bootstrap."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=ASK_SECONDS_MAX)
    try:
        connection.request("GET", "/readyz")
        if connection.getresponse().status != 200:
            sys.exit("The member is not ready yet.")
    except (OSError, http.client.HTTPException) as error:
        sys.exit(f"The member is not ready yet: {error}")


def record(name: str) -> None:
    # Not the default context: it rejects the CA of some older clusters.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(ACCOUNT / "ca.crt")
    host, port = os.environ["KUBERNETES_SERVICE_HOST"], int(os.environ["KUBERNETES_SERVICE_PORT"])
    connection = http.client.HTTPSConnection(host, port, timeout=ASK_SECONDS_MAX, context=context)
    token = (ACCOUNT / "token").read_text().strip()
    connection.request(
        "PATCH",
        f"/api/v1/namespaces/{os.environ['NAMESPACE']}/configmaps/{name}",
        json.dumps({"data": {"initial-cluster-state": "existing"}}),
        {"Authorization": f"Bearer {token}", "Content-Type": "application/merge-patch+json"},
    )
    response = connection.getresponse()
    if response.status != 200:
        raise OSError(f"HTTP status {response.status}")


def main(name: str, port: str) -> None:
    if os.environ.get("RECORDED_STATE") == "existing":
        return
    check_ready(int(port))
    try:
        record(name)
    except (OSError, http.client.HTTPException) as error:
        sys.exit(
            f"Cannot write the ConfigMap {name} through the Kubernetes API: {error}. The cluster has started, so you "
            'can set its flag initial-cluster-state to existing instead. See "Lost volumes" in docs/deploy/helm.md.'
        )


if __name__ == "__main__":
    main(*sys.argv[1:])
