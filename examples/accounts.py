"""Updates that are never lost, however many programs write at once. Type, also in several terminals:

    .venv/bin/python examples/accounts.py deposit anna 10
    .venv/bin/python examples/accounts.py move anna bert 3
    .venv/bin/python examples/accounts.py audit

`update` and `transact` call their function again if another program was faster.
"""

import os
import sys

from etcdkit import Client, KeyValue, Stm, put

ETCD = os.environ.get("ETCD", "http://127.0.0.1:2379")


def balance(account: KeyValue | None) -> int:
    return int(account.text) if account else 0


def move(stm: Stm, source: str, target: str, amount: int) -> None:
    left = balance(stm.get(source)) - amount
    if left < 0:
        sys.exit(f"{source} has too little")  # after any exception nothing is written
    stm.put(source, str(left))
    stm.put(target, str(balance(stm.get(target)) + amount))


def audit(client: Client) -> None:
    with client.lock("auditor") as lock:
        total = sum(map(balance, client.scan("accounts/")))
        # An auditor that was paused, and has lost the lock, must not overwrite a newer total.
        if client.txn().when(lock.is_held).then(put("audits/total", str(total))).commit():
            print("total:", total)


def main() -> None:
    with Client(ETCD) as client:
        match sys.argv[1:]:
            case ["deposit", name, amount]:
                account = client.update(f"accounts/{name}", lambda old: str(balance(old) + int(amount)))
                print(f"{name}: {account.text}")
            case ["move", source, target, amount]:
                client.transact(lambda stm: move(stm, f"accounts/{source}", f"accounts/{target}", int(amount)))
            case ["audit"]:
                audit(client)
            case _:
                sys.exit(__doc__)


if __name__ == "__main__":
    main()
