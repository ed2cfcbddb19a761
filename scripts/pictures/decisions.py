"""Pictures of decisions: the first question that is answered with yes decides."""

from __future__ import annotations

from scripts.pictures.canvas import DOWN, PRIMARY, REPLICA, TOOL, Canvas


def guard_decision() -> Canvas:
    questions = [
        ("Do the voters reject it, or is it\ncut off from them after a crash?", "*Wait, and ask again", DOWN),
        ("Has another server replaced it?", "*Start as a replica", REPLICA),
        ("Is a replica known to have newer data?", "*That replica takes over\nthen start as its replica", REPLICA),
        (
            "May a member that does not answer\nhave writes that this disk lacks?",
            "*Wait, and ask again\nthe more the disk may lack, the longer",
            DOWN,
        ),
    ]
    return _ladder("A former primary starts", questions, "no, or the wait is over", "*Start as the primary", PRIMARY)


def which_restore() -> Canvas:
    questions = [
        (
            "Have clients deleted the keys?",
            "*restore --from DIR --keys PATTERN\nadds the missing keys",
            TOOL,
        ),
        (
            "Does a member of each shard still\nhave the data, in memory or on disk?",
            "*deploy\nneeds no backup",
            REPLICA,
        ),
        (
            "Do some shards still have their data?",
            "*restore --from DIR --into lost-shards\nwith --allow loses-shard",
            TOOL,
        ),
    ]
    return _ladder("Data is missing", questions, "no", "*deploy --from-backup DIR\non hosts without data", TOOL)


def _ladder(title: str, questions: list[tuple[str, str, str]], last_no: str, otherwise: str, fill: str) -> Canvas:
    canvas = Canvas(title, 130 + 84 * len(questions))
    canvas.text(185, 22, f"*{title}")
    canvas.arrow((185, 36), (185, 62))
    y = 62
    for number, (question, outcome, colour) in enumerate(questions, start=1):
        canvas.box(20, y, 330, 52, question)
        canvas.arrow((350, y + 26), (410, y + 26))
        canvas.text(378, y + 13, "yes")
        canvas.box(410, y, 330, 52, outcome, colour)
        canvas.arrow((185, y + 52), (185, y + 84))
        label = last_no if number == len(questions) else "no"
        canvas.text(198 + 3.3 * len(label), y + 66, label)
        y += 84
    canvas.box(20, y, 330, 52, otherwise, fill)
    return canvas
