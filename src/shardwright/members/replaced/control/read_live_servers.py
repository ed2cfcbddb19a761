"""Reads the settings and users of servers in one round trip. Read-only; asks for no password."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from shardwright.members.replaced.live_servers import LiveServer
from shardwright.members.security.control.password_rotation import Rotation
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.ports import TIMEOUT
from shardwright.server.accounts import users_of
from shardwright.server.deployed_file import DeployedFile
from shardwright.server.known_rules import read_known_rules, rule_questions
from shardwright.server.replies import parse_info, parse_settings, product_of
from shardwright.server.running_settings import readable_settings


def read_live_servers(
    seats: Iterable[Seat], rotation: Rotation, files: Mapping[Seat, DeployedFile]
) -> dict[Seat, LiveServer]:
    """The servers that answer. The plan deals with the others."""
    about_rules = rule_questions(rotation.security)
    questions = (("INFO", "server"), ("CONFIG", "GET", *readable_settings()), ("ACL", "LIST"), *about_rules)
    answers = rotation.main.ask(dict.fromkeys(seats, questions), timeout=TIMEOUT)
    # These may still have an older password.
    if refusing := [seat for seat, one in answers.items() if isinstance(one, Silence) and one.reason == "unauthorised"]:
        transport = rotation.transport_with_working_logins(rotation.survey(refusing))
        answers |= transport.ask(dict.fromkeys(refusing, questions), timeout=TIMEOUT)
    servers = {}
    for seat, answer in answers.items():
        if isinstance(answer, Silence) or not isinstance(answer[0], bytes):
            continue
        info, settings, acl_list = answer[:3]
        known = read_known_rules(answer[3:], rotation.security)
        product, version = product_of(parse_info(info))
        users = users_of(line for line in acl_list if isinstance(line, bytes)) if isinstance(acl_list, list) else {}
        servers[seat] = LiveServer(product, version, parse_settings(settings), users, files.get(seat), known)
    return servers
