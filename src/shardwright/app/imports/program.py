"""Chooses the server program on this machine that reads the data of an import."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from functools import cached_property
from pathlib import Path

from shardwright.app.backup.local_engine import engine_of_program, image_engine, in_chart_pod, local_engine
from shardwright.app.session import Session
from shardwright.engines import Version
from shardwright.engines.snapshot_formats import VALKEY_FORMAT, is_listed, readers_by_product, reads
from shardwright.errors import ApplyError, PlanError

MISSING = "import-engine-missing"


class Programs:
    """The server programs that a run may use: that of the option `server`; else the bundled one, and those on the PATH.

    A pod of the chart prefers that of the servers' image, which has their modules and their format.
    """

    def __init__(self, session: Session) -> None:
        self._given, self._resources = session.request.server, session.resources
        self._session = session

    @cached_property
    def _of_image(self) -> Path | None:
        return image_engine(self._session) if self._given is None else None

    @cached_property
    def bundled(self) -> Path | None:
        """The bundled server, unpacked until the run ends. None if the user names a program, or it does not run here."""
        if self._given is not None:
            return None
        try:
            return self._resources.enter_context(local_engine())
        except ApplyError:
            return None

    def reader_of(self, number: int, what: str, product: str = "", source: tuple[str, Version] | None = None) -> Path:
        """Return the first program that reads an RDB format.

        Args:
            number: the format.
            what: names the data in the error.
            product: ``redis`` or ``valkey``, if no other will do.
            source: the engine whose commands the program will run. One of an older series is only the last choice.

        Raises:
            PlanError: `MISSING`.
        """
        others, names = [], {self.bundled: "the bundled engine", self._of_image: "the engine of the servers' image"}
        older = None
        for program in self._candidates():
            name = names.get(program, str(program))
            engine = engine_of_program(program)
            if engine is None:
                others.append(f"{name} is no server that runs here")
            elif product in ("", engine[0]) and reads(*engine, number):
                if source is None or engine[0] != source[0] or engine[1].series >= source[1].series:
                    return program
                older = older or program
            else:
                others.append(f"{name} is {engine[0]} {engine[1]}")
        if older is not None:
            return older
        readers = {name: words for name, words in readers_by_product(number).items() if product in ("", name)}
        named = f"the RDB format {number}" if is_listed(number) else "an RDB format that shardwright does not know"
        text = f"{what} has {named}, which needs {', or '.join(readers.values())} on this machine"
        raise PlanError(MISSING, "; ".join((text, *others)), hint=self.how_to_get(next(iter(readers))))

    def reader_or_bundled(
        self, number: int, what: str, source: tuple[str, Version] | None = None
    ) -> tuple[Path, PlanError | None]:
        """Like `reader_of`. If none reads a later format of Redis, return the bundled engine to try it, and the error."""
        try:
            return self.reader_of(number, what, source=source), None
        except PlanError as error:
            if self.bundled is None or number >= VALKEY_FORMAT:
                raise
            return self.bundled, error

    def _candidates(self) -> Iterator[Path]:
        if self._given is not None:
            yield self._given.absolute()
            return
        if self._of_image is not None:
            yield self._of_image
        if self.bundled is not None:
            yield self.bundled
        for name in ("redis-server", "valkey-server"):
            if found := shutil.which(name):
                yield Path(found).absolute()

    def how_to_get(self, product: str) -> str:
        """Return the hint for a machine that lacks a server of this product."""
        if in_chart_pod(self._session):
            return (
                f"this pod has no other engine. Run the import on a machine with such a {product}-server; see "
                '"With Helm" in:  shardwright explain import'
            )
        return (
            f"install it here; no service has to run. For example:  micromamba create -p ./{product} -c conda-forge "
            f"{product}-server  Then add:  --data server={product}/bin/{product}-server"
        )


def tried_in_vain(lacking: PlanError, reason: str) -> PlanError:
    """Return the error of `Programs.reader_or_bundled`, once the bundled engine has refused the data."""
    return PlanError(
        MISSING, f"{lacking.message}. The bundled engine has tried it, and says: {reason}", hint=lacking.hint
    )
