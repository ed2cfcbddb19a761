"""`ChartDefaults`: the file ``chart-defaults.json``, in which the chart says what it has filled into `cluster.yml`.

Under Argo CD, templates can't look at what runs. So they name a Secret that may not exist yet, and the images of a first
install. `stored_password` and `kept_images` do the rest.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from shardwright.errors import PlanError
from shardwright.model.stored_json import Stored
from shardwright.spec.local_files.regular_files import read_stored

FORMAT = 1


@dataclass(frozen=True, slots=True)
class ChartDefaults:
    """What the values have left out.

    Attributes:
        password: the Secret and key that stand in for ``security.password``, as NAME/KEY; empty if none is needed.
        images: the fields that have the chart's default, such as ``kubernetes.image``.
    """

    password: str = ""
    images: tuple[str, ...] = ()


def read_chart_defaults(spec: Path) -> ChartDefaults:
    """Read the file beside this spec. If there is none, nothing was left out.

    Raises:
        PlanError: ``chart-unlike``. To go on without the file could upgrade the servers.
    """
    file = spec.with_name("chart-defaults.json")
    try:
        fields = Stored.parse(read_stored(file), FORMAT)
        return ChartDefaults(fields.get("password", "").text, fields.get("images", []).texts)
    except FileNotFoundError:
        return ChartDefaults()
    except (OSError, ValueError) as error:
        hint = "use the chart and the image of the same version; without Helm, move that file away"
        raise PlanError("chart-unlike", f"{file} can't be read: {error}", hint=hint) from None
