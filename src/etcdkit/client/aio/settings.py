"""Typed settings: a mirror of a prefix, shown as an instance of a model.

Rules
  * The instance is made from the keys at one revision, so a transaction is one change.
  * Invalid keys fail the start. Later they leave the last good instance in place.
  * Each read asks the mirror whether its keys have changed. So the mirror's rules for closing and forks apply.
"""

from collections.abc import Callable
from contextlib import suppress

# sync: from inspect import iscoroutinefunction
from typing import Self

from etcdkit.base.display.reprs import describe
from etcdkit.base.errors import EtcdError
from etcdkit.client.aio.mirror import AsyncMirror
from etcdkit.client.aio.runtime import resolve
from etcdkit.client.aio.store import AsyncStore
from etcdkit.client.durations import Duration
from etcdkit.client.errors import InvalidSettings
from etcdkit.client.log import visible_logger
from etcdkit.client.models.converter import Converter
from etcdkit.client.space import Text, to_bytes
from etcdkit.client.values import Event, KeyValue


class AsyncSettings[Model]:
    """The keys below a prefix as an instance of a dataclass or a pydantic model, which follows them in its block.

    The key `config/db/port` is the field `db.port`. A list or a dictionary can be one key with JSON. Keys without a
    field are ignored. The block raises InvalidSettings at its start if the keys do not fit the model. Later, the logger
    `etcdkit.settings` warns instead. No message shows a value.
    """

    def __init__(
        self, client: AsyncStore, model: type[Model], prefix: Text, on_change: Callable[[Model], object] | None
    ) -> None:
        self._prefix = to_bytes(prefix).decode(errors="surrogateescape")
        if self._prefix and not self._prefix.endswith("/"):
            raise ValueError(f"the prefix of settings must end with a slash, such as {self._prefix + '/'!r}")
        if on_change is not None and not callable(on_change):
            raise TypeError(f"on_change must be a function that takes the settings, not {type(on_change).__name__}")
        # sync: if iscoroutinefunction(on_change):
        # sync:     raise TypeError("Client cannot run a coroutine function: give on_change a plain function")
        self._converter = Converter(model, self._prefix)
        self._on_change = on_change
        self._mirror = AsyncMirror(client, prefix, self._report)
        # The mirror's guard protects these.
        self._converted: int | None = None  # the mirror's count of changes at the last conversion
        self._invalid: InvalidSettings | None = None  # what was wrong then
        self._good: Model | None = None
        self._reported: Model | None = None  # the program has seen it, at the start or in `on_change`

    def __repr__(self) -> str:
        return describe(self, prefix=self._prefix, error=self._invalid and str(self._invalid))

    async def __aenter__(self) -> Self:
        await self._mirror.__aenter__()
        try:
            with self._mirror._reading():
                self._converted = self._good = None
                self._reported = self.current
        except BaseException:
            await self._mirror.__aexit__()
            raise
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        await self._mirror.__aexit__()

    @property
    def current(self) -> Model:
        """The last valid settings. A change makes a new instance: keep one to read several fields that fit together."""
        with self._mirror._reading():
            if (changes := self._mirror._changes) != self._converted:
                self._convert(self._mirror.snapshot())
                self._converted = changes
            assert self._good is not None
            return self._good

    @property
    def error(self) -> EtcdError | None:
        """Why `current` may differ from the keys: InvalidSettings, or the cluster cannot be reached."""
        with suppress(EtcdError):  # after the block, it tells how the block has ended
            self.current  # noqa: B018
        return self._invalid or self._mirror.error

    async def wait(self, revision: int, timeout: Duration | None = None) -> None:
        """Return when `current` or `error` shows the changes up to `revision`. Raise TimeoutError and Closed.

        ```python
        from dataclasses import dataclass

        @dataclass
        class Shop:
            price: int

        await client.put("shop/price", "12")
        async with client.settings(Shop, "shop/") as settings:
            await settings.wait(await client.put("shop/price", "13"), timeout=60)
            assert settings.current.price == 13
        ```
        """
        await self._mirror.wait(revision, timeout)

    def _convert(self, found: dict[str, KeyValue]) -> None:
        """Raise InvalidSettings if there is no good instance to keep."""
        try:
            self._good = self._converter.convert({name: kv.value for name, kv in found.items()})
            self._invalid = None
        except InvalidSettings as error:
            is_new, self._invalid = error != self._invalid, error
            if self._good is None:
                raise
            if is_new:
                visible_logger("etcdkit.settings").warning("%s. The last valid settings stay in use", error)

    async def _report(self, events: list[Event]) -> None:
        with self._mirror._reading():
            if self._reported is None:  # the block has not yet begun
                return
            earlier, self._reported = self._reported, self.current
            settings = self._reported
        if self._on_change is not None and settings != earlier:
            await resolve(self._on_change(settings))
