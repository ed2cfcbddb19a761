"""`Renderer`: renders the templates of one directory with Jinja.

A value with a newline is rejected, because it would add a second directive. So is a `Secret` that was not revealed,
because the file would contain ``***``. Pages (``*.html.j2``) escape their values instead, which may have newlines.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Mapping
from pathlib import Path

import jinja2

from shardwright.errors import Problem, SpecError
from shardwright.model.secret import Secret
from shardwright.server import file_quoting

Value = object


class _Templates(jinja2.FileSystemLoader):
    """Also loads the plain shell files that templates include."""

    def get_source(self, environment: jinja2.Environment, template: str) -> tuple[str, str, Callable[[], bool]]:
        text, path, is_current = super().get_source(environment, template)
        return _verbatim(text) if template.endswith(".sh") else text, path, is_current


def _verbatim(script: str) -> str:
    """A plain shell file as a template. Its first line only tells shellcheck how to check it alone."""
    if script.startswith("# shellcheck shell="):
        script = script.partition("\n")[2]
    return "{% raw %}" + script + "{% endraw %}"


class Renderer:
    """Renders the templates in `root`."""

    def __init__(self, root: Path) -> None:
        self._environment = jinja2.Environment(
            loader=_Templates(root),
            auto_reload=False,
            undefined=jinja2.StrictUndefined,
            autoescape=_is_html,  # noqa: S701 - elsewhere values are quoted for each kind of file
            trim_blocks=True,
            lstrip_blocks=True,
            keep_trailing_newline=True,
            finalize=_printable,
            bytecode_cache=_compiled_templates(),
        )
        self._environment.filters |= file_quoting.FILTERS

    def render(self, template: str, values: Mapping[str, Value]) -> str:
        """Render one file. The text ends in exactly one newline.

        Args:
            template: path below the root, with ``/``.
            values: variables for the template. A missing variable is an error, never an empty text.

        Raises:
            SpecError: ``template-missing``, ``template-syntax``, ``template-undefined``, ``value-has-newline``,
                ``value-is-secret``.
        """
        try:
            text = self._environment.get_template(template).render(dict(values))
        except jinja2.TemplateNotFound as error:
            raise _error("template-missing", str(error.name), "no such template", "an existing file") from None
        except jinja2.TemplateSyntaxError as error:
            found, line = str(error.message), error.lineno
            raise _error("template-syntax", error.name or template, found, "valid Jinja", line) from None
        except jinja2.UndefinedError as error:
            raise _error(
                "template-undefined", template, str(error.message), "a value that is given", _line(error)
            ) from None
        return text.rstrip("\n") + "\n"


def _compiled_templates() -> jinja2.BytecodeCache | None:
    """Cache compiled templates in a directory that only this user can write; None if there is no such directory.

    The renderer's options change the compiled code, so each version of this file has its own cache entries.
    """
    version = hashlib.sha256(Path(__file__).read_bytes()).hexdigest()[:12]
    try:
        return jinja2.FileSystemBytecodeCache(pattern=f"shardwright-{version}-%s")
    except RuntimeError, OSError:
        return None


def _is_html(template: str | None) -> bool:
    return template is not None and template.endswith(".html.j2")


@jinja2.pass_eval_context
def _printable(context: jinja2.nodes.EvalContext, value: Value) -> Value:
    """Check a value before it is written. Jinja calls this for each expression, never for the template's own text.

    Pages for people escape all values, so a value can have several lines there. In a file for a server, it can't.
    """
    if isinstance(value, Secret):
        raise _error("value-is-secret", "", "a secret that was not revealed", "its text, in a file that is secret")
    if isinstance(value, str) and not context.autoescape:
        file_quoting.refuse_control(value)
    return value


def _line(error: Exception) -> int:
    """Return the template's line that raised `error`, from the innermost frame of a template; 0 if there is none."""
    line, trace = 0, error.__traceback__
    while trace is not None:
        if trace.tb_frame.f_code.co_filename.endswith(".j2"):
            line = trace.tb_lineno
        trace = trace.tb_next
    return line


def _error(code: str, template: str, found: str, wanted: str, line: int = 0) -> SpecError:
    return SpecError([Problem(code, template, found, wanted, line=line)], file=f"templates/{template}")
