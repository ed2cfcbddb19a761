"""`shardwright explain`: explains codes of errors and findings, and prints pages of the documentation."""

from __future__ import annotations

import textwrap

import click

from shardwright.frontends.cli.command_run import exits_with_code
from shardwright.report.output import echo_data


class _WithTopics(click.Command):
    """A command whose help ends with the topics of the manual."""

    def format_epilog(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:  # noqa: ARG002 - click's
        from shardwright.app.project.documentation import topics

        rows = []
        for title, names in topics().items():
            # click would break a name at its hyphen. It leaves a paragraph alone that begins with \b.
            lines = textwrap.fill(", ".join(names), formatter.width - 16, break_on_hyphens=False)
            rows.append((title, f"\b\n{lines}"))
        with formatter.section("Topics"):
            formatter.write_dl(rows)


@click.command(cls=_WithTopics, no_args_is_help=True)
@click.argument("code", metavar="CODE|TOPIC")
@exits_with_code
def explain(code: str) -> None:
    """Explain an error code, or print a manual page.

    For example: majority-lost, an error of the engine such as CLUSTERDOWN, a word such as reshard, the page growing,
    or a link from a page, such as growing.md#replace-a-lost-host
    """
    from shardwright.app.project.documentation import incidents_with, page, term
    from shardwright.report.codes import catalogue
    from shardwright.report.codes import explain as explain_code

    text = page(code)
    if text is None and code not in catalogue():
        text = term(code)
    if text:
        echo_data(text, nl=False)
        return
    text = explain_code(code)
    titles = incidents_with(text.partition("\n")[0])
    steps = "".join(f"  {title}\n" for title in titles)
    echo_data(f"{text}\nSteps in shardwright explain incidents\n{steps}" if steps else text, nl=False)
