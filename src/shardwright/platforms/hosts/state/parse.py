"""`parse`: turns the output of `gather.sh` into a `HostState`. Pure.

Parsing never fails. Unreadable lines are ignored, and parts that failed on the host are listed in `silent`, because an
incomplete state with known gaps is more useful than an exception.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from ipaddress import IPv6Address, ip_address

from shardwright.model.endpoint import host_port
from shardwright.platforms.guard_header import GuardHeader
from shardwright.platforms.hosts.firewall.state import Peer, parse_firewall
from shardwright.platforms.hosts.state.model import (
    DataState,
    DiskState,
    HostState,
    KernelState,
    MountState,
    NamedPathState,
    NodesState,
    Offers,
    OldSocket,
    Origin,
    PathState,
    ProcessState,
    SavedData,
    SocketDenial,
    Starter,
    UnitState,
)


def parse(lines: Iterable[str]) -> HostState:
    """The state that the output of `gather.sh` describes. Never raises; ignores what it can't read."""
    return _Reader(lines).state()


def with_offers(state: HostState, lines: Iterable[str]) -> HostState:
    """The state with the package manager's answer, which is the output of `offers.sh`."""
    reader = _Reader(lines)
    version, stream, *_ = reader.one("coming")
    obstacle, error, *_ = reader.one("no-offer")
    return replace(
        state,
        coming=version,
        offers=Offers(stream, obstacle, tuple(r[0] for r in reader.all("offer")), error),
        pinned=tuple(f"{r[0]} {r[1]}" for r in reader.all("pinned")),
        upgrades=tuple((r[0], r[1], r[2]) for r in reader.all("upgrade")),
    )


def _number(text: str, default: int = 0) -> int:
    return int(text) if text.isascii() and text.isdigit() else default


def _size(text: str) -> int | None:
    return int(text) if text.isascii() and text.isdigit() else None


def _ranges(text: str) -> Iterator[tuple[str, str, str]]:
    return (part.partition("-") for part in text.split(",") if part)


def proc_address(digits: str) -> str:
    """An address from /proc/net, which has 32-bit words with the bytes in reverse order; empty if it is invalid."""
    try:
        words = [bytes.fromhex(digits[at : at + 8])[::-1] for at in range(0, len(digits), 8)]
        return str(ip_address(b"".join(words)))
    except ValueError:
        return ""


def _origin(row: list[str], disks: Mapping[str, str]) -> Origin:
    pid, unit, parent_pid, parent, others, place, *shown = row
    properties = {name: value for name, _, value in (line.partition("=") for line in shown)}
    return Origin(
        unit=unit,
        names=tuple(properties.get("Names", unit).split()),
        main_pid=_number(properties.get("MainPID", "")),
        source=properties.get("SourcePath", ""),
        alone=not others,
        parent_pid=_number(parent_pid),
        parent=parent,
        contained=place == "container",
        disk=disks.get(pid, ""),
    )


def _saved_data(row: list[str]) -> SavedData:
    _, kinds, bus_port, exported, deployment, mark, *_ = row
    return SavedData("sharded" in kinds, "single" in kinds, _number(bus_port), bool(exported), deployment, mark)


def _named_path(row: list[str], logs: list[list[str]]) -> NamedPathState:
    path, need, rotated_by, mode, owner, group, gid, *_ = row
    directory = PathState("directory", mode, owner, group) if mode else PathState()
    named = NamedPathState(need.strip(), rotated_by, directory, directory_gid=gid)
    for log, creator, *access in logs:
        if log == path:
            return replace(named, log=PathState("file", *access[:3]), is_recreated=creator != "server")
    return named


def _old_socket(row: list[str], users: list[list[str]]) -> OldSocket:
    path, mode, owner, group, server_group, *_ = row
    groups = {name: tuple(names.split()) for socket, name, names, *_ in users if socket == path}
    return OldSocket(PathState("other", mode, owner, group), server_group, tuple(groups.items()))


def _starter(row: list[str]) -> Starter:
    kind, name, names, ports, servers, *_ = row
    numbers = frozenset(map(_number, ports.split())) - {0}
    return Starter(name, numbers, kind == "unit", tuple(names.split()), _number(servers))


class _Reader:
    """The lines of the output by their first field. Missing fields at the end of a line read as empty."""

    def __init__(self, lines: Iterable[str]) -> None:
        self.rows: dict[str, list[list[str]]] = {}
        for line in lines:
            key, *fields = line.rstrip("\r\n").split("\t")
            self.rows.setdefault(key, []).append(fields + [""] * 9)

    def all(self, key: str) -> list[list[str]]:
        return self.rows.get(key, [])

    def one(self, key: str) -> list[str]:
        return self.all(key)[-1] if self.all(key) else [""] * 9

    def state(self) -> HostState:
        """The complete state of the host."""
        sockets = self._sockets()
        data_disks = {r[0]: r[1] for r in self.all("data-disk")}
        return replace(
            self._machine(),
            paths=self._paths(),
            data=self._data(),
            nodes=tuple((_number(r[0]), NodesState(r[1], r[3], r[4], r[5] == "same")) for r in self.all("nodes")),
            moved=tuple((_number(r[0]), (r[1], r[2])) for r in self.all("moved")),
            appendonly=tuple((r[0], r[1].strip("\"'")) for r in self.all("appendonly") if r[1]),
            trust=next(((r[0].replace("|", "\n"), r[1].replace("|", "\n")) for r in self.all("trust")), ("", "")),
            wrong_key=bool([*self.all("wrong-key")]),
            clients=tuple((r[0], (int(r[1]), int(r[2]))) for r in self.all("clients")),
            modules=tuple(r[0] for r in self.all("module")),
            absent_signs=frozenset(r[0] for r in self.all("absent-sign")),
            dh_unreadable=bool([*self.all("dh-unreadable")]),
            replaced_modules=tuple((r[0], r[1]) for r in self.all("module-replaced")),
            directives=tuple((r[0], tuple(r[1].split())) for r in self.all("directives")),
            announces=tuple((r[0], r[1]) for r in self.all("announces")),
            alone=tuple(r[0] for r in self.all("alone")),
            saved_primaries=tuple((r[0], host_port(r[1], _number(r[2]))) for r in self.all("saved-primary")),
            announce=self.one("outside")[0].strip("'"),
            dns_names=tuple((r[0], r[1]) for r in self.all("resolved")),
            guard_header=GuardHeader.of("\n".join(r[0] for r in self.all("guard-header"))),
            stale=tuple(r[0] for r in self.all("stale")),
            restoring=tuple(r[0] for r in self.all("restoring")),
            adopted=tuple(sorted({_number(r[0]) for r in self.all("adopted")} - {0})),
            sentinel_ports=tuple(sorted(_number(r[0]) for r in self.all("sentinel-port"))),
            expected_marks=tuple((_number(r[0]), r[1]) for r in self.all("adopted")),
            saved_data=tuple((r[0], _saved_data(r)) for r in self.all("saved-data")),
            watched_hosts=tuple(r[0] for r in self.all("saved-replica")),
            primary_names=tuple((r[0], r[3]) for r in self.all("saved-primary") if r[3]),
            marked_data=tuple((r[0], r[1]) for r in self.all("marked-data")),
            origins=tuple((_number(r[0]), _origin(r, data_disks)) for r in self.all("origin")),
            starters=tuple(dict.fromkeys(map(_starter, self.all("starter")))),
            taken_over=tuple(_number(r[0]) for r in self.all("takeover") if r[1] == "copied"),
            unfinished_takeovers=tuple(_number(r[0]) for r in self.all("takeover") if r[1] == "begun"),
            retired_units=tuple(name for r in self.all("takeover") for name in r[2].split()),
            sidecars=tuple((_number(r[0]), r[1]) for r in self.all("sidecar")),
            service_files=tuple(r[0] for r in self.all("service-file")),
            pidfiles=tuple((r[0], _number(r[1])) for r in self.all("pidfile")),
            unmarked=tuple(r[0] for r in self.all("unmarked")),
            tokens=tuple((r[0], r[1]) for r in self.all("token")),
            unwatched=tuple(_number(r[0]) for r in self.all("unwatched")),
            aof_lost=tuple(r[0] for r in self.all("aof-lost")),
            aside=tuple(r[0] for r in self.all("aside")),
            units=self._units(),
            processes=self._processes(),
            listeners=tuple(sorted({held for held, _ in sockets}, key=lambda held: (held[0], held[1] or 0))),
            addresses=tuple(sorted({(held, a) for held, a in sockets if a}, key=str)),
            started=tuple((r[0], r[1]) for r in self.all("started")),
            layout=tuple((r[0], r[1], r[2]) for r in self.all("layout")),
            eviction_limits=tuple(
                (r[0], int(r[1])) for r in self.all("evicts-from") if re.fullmatch("[0-9]{1,20}", r[1])
            ),
            logins=tuple((r[0], r[1].partition(" ")[0]) for r in self.all("logins")),
            socket_files=tuple((r[0], tuple(map(_number, r[1].split()))) for r in self.all("socket-file")),
            old_sockets=tuple((r[0], _old_socket(r, self.all("socket-user"))) for r in self.all("old-socket")),
            socket_denials=tuple(
                SocketDenial(r[0], r[1], r[2], r[3], r[4], bool(r[5])) for r in self.all("socket-denial")
            ),
            log_directories=tuple((r[0], r[1], r[2]) for r in self.all("log-directory")),
            logrotate=tuple((r[0], r[1]) for r in self.all("logrotate")),
            socket_group=self.one("socket-group")[0],
            config_lines=tuple((r[0], r[1]) for r in self.all("config-line")),
            named=tuple((r[0], tuple(r[1].split())) for r in self.all("named")),
            kernel=tuple(
                (r[0], KernelState(" ".join(r[2].split()), r[1] == "writable"))
                for r in self.all("kernel")
                if r[1] != "absent"
            ),
            boot=tuple((r[0], " ".join(r[1].split()), r[2]) for r in self.all("boot")),
            mounted=tuple((r[0], MountState(r[1], r[2], r[3])) for r in self.all("mounted")),
            fstab=tuple((r[0], MountState(r[1], r[2], r[3])) for r in self.all("fstab")),
            mount_notes=tuple((r[0], MountState(*r[1:4]), MountState(*r[4:7])) for r in self.all("mount-note")),
            disks=self._disks(),
            firewall=parse_firewall(self.all("firewall"), self._peers(), self._called()),
            selinux=self.one("selinux")[0],
            mislabeled=tuple((r[0], r[1], r[2]) for r in self.all("label")),
            root_only=self.one("root-only")[0],
            no_restorecon=bool(self.all("no-restorecon")),
            not_executable=tuple(r[0] for r in self.all("not-executable")),
            unprotected=tuple((r[0], r[1], r[2]) for r in self.all("unprotected")),
            missing_programs=tuple(r[0] for r in self.all("no-program")),
            named_paths=tuple((r[0], _named_path(r, self.all("named-log"))) for r in self.all("named-path")),
            key_record=self.one("key-record")[0],
            complete=bool(self.all("end")),
        )

    def _machine(self) -> HostState:
        system, uid, outgoing = self.one("os"), self.one("uid"), self.one("outgoing")
        return HostState(
            uid=_number(uid[0], -1),
            uid_name=uid[1],
            sudo_refusal=self.one("sudo-refused")[0],
            os_id=system[0],
            os_like=system[1],
            os_name=system[2],
            release=(self.one("release")[0], self.one("release")[1]),
            init=self.one("init")[0] or "none",
            epoch=_number(self.one("epoch")[0]) + _number(self.one("epoch")[1]) / 1e9,
            memory_kib=_number(self.one("memory")[0]),
            available_kib=_number(self.one("available")[0]),
            commit_kib=next(((_number(row[0]), _number(row[1])) for row in self.all("commit")), None),
            cgroups=tuple((_number(row[0]), _number(row[1]), _number(row[2])) for row in self.all("cgroup")),
            oom_victims=tuple((_number(row[0]), row[1]) for row in self.all("oom-victim")),
            files=_number(self.one("files")[0]),
            outgoing=(_number(outgoing[0]), _number(outgoing[1])),
            reserved=tuple((_number(a), _number(b or a)) for a, _, b in _ranges(outgoing[2])),
            own=self._own("address"),
            tentative=self._own("tentative"),
            policy_leftover=bool(self.all("policy-leftover")),
            drill=self.one("drill")[0],
            packages=tuple((r[0], r[1]) for r in self.all("package")),
            held=tuple(r[0] for r in self.all("held")),
            engine=self.one("engine")[0],
            server=self.one("engine")[1],
            program_flaws=tuple((r[0], r[1]) for r in self.all("program-flaw")),
            bundle_current=self.one("bundle-current")[0] if self.all("bundle-current") else None,
            user=bool(self.all("user")),
            user_comment=self.one("user")[1],
            user_id=_size(self.one("user")[2]),
            id_holder=self.one("id-holder")[0],
            group=bool(self.all("group")),
            silent=tuple(f"{r[0]} ({r[1]})" for r in self.all("silent")),
        )

    def _own(self, key: str) -> tuple[str, ...]:
        """The host's own addresses. IPv6 addresses arrive as 32 hexadecimal digits, from /proc/net/if_inet6."""
        said = [r[0] for r in self.all(key)]
        found = []
        for text in said:
            try:
                found.append(str(ip_address(bytes.fromhex(text) if len(text) == 32 else text)))
            except ValueError:
                continue
        return tuple(dict.fromkeys(found))

    def _paths(self) -> tuple[tuple[str, PathState], ...]:
        sums = {r[1]: r[0] for r in self.all("sum")}
        kinds = {
            "regular file": "file",
            "regular empty file": "file",
            "directory": "directory",
            "symbolic link": "link",
        }
        return tuple(
            (r[0], PathState(kinds.get(r[1], "other"), r[2], r[3], r[4], sums.get(r[0], ""))) for r in self.all("path")
        )

    def _data(self) -> tuple[tuple[str, DataState], ...]:
        sizes = {(r[0], r[1].rsplit("/", 1)[-1]): _size(r[2]) for r in self.all("size")}
        listed = {r[0] for r in self.all("manifest")}
        alone = {r[0] for r in self.all("no-peers")}
        marks, fronts, owners = ({r[0]: r[1] for r in self.all(key)} for key in ("mark", "written", "unread-mark"))

        def one(name: str, real: str) -> DataState:
            rdb, nodes, aof = (sizes.get((name, file)) for file in ("dump.rdb", "nodes.conf", "appendonly.aof"))
            mark, front, owner = marks.get(name, ""), fronts.get(name, ""), owners.get(name, "")
            return DataState(rdb, name in listed, nodes, real, aof, mark, front, name in alone, owner)

        return tuple((r[0], one(r[0], r[1])) for r in self.all("data"))

    def _units(self) -> tuple[tuple[str, UnitState], ...]:
        blocks: dict[str, dict[str, str]] = {}
        for row in self.all("unit"):
            name, _, value = row[1].partition("=")
            blocks.setdefault(row[0], {})[name] = value
        found = {
            unit: UnitState(
                load=block.get("LoadState", ""),
                active=block.get("ActiveState", ""),
                enabled=block.get("UnitFileState", ""),
                pid=_number(block.get("MainPID", "")),
                restarts=_number(block.get("NRestarts", "")),
                needs_reload=block.get("NeedDaemonReload", "") == "yes",
                result=block.get("Result", ""),
                words=block.get("Words", "").strip(),
                files=tuple(f"{block.get('FragmentPath', '')} {block.get('DropInPaths', '')}".split()),
            )
            for unit, block in blocks.items()
        }
        for row in self.all("openrc"):
            found[row[0]] = UnitState(load="loaded", active="active" if row[1] == "started" else "inactive")
        return tuple(found.items())

    def _processes(self) -> tuple[ProcessState, ...]:
        return tuple(ProcessState(_number(r[0]), *r[1:6]) for r in self.all("process"))

    def _sockets(self) -> list[tuple[tuple[int, int | None], str]]:
        """((port, process ID), address) of each listening socket, once for each process that has it open."""
        owners: dict[str, list[int]] = {}
        for row in self.all("socket"):
            owners.setdefault(row[0], []).append(_number(row[1]))
        found: list[tuple[tuple[int, int | None], str]] = []
        for row in self.all("listen"):
            try:
                port = int(row[0], 16)
            except ValueError:
                continue
            pids: list[int | None] = [*owners.get(row[1], [])]
            found += [((port, pid), proc_address(row[2])) for pid in pids or [None]]
        return found

    def _peers(self) -> Iterator[Peer]:
        """Who is connected to our ports. On a socket for IPv6, an IPv4 client has a mapped address."""
        for row in self.all("firewall-peer"):
            try:
                address, port = ip_address(proc_address(row[0])), int(row[1], 16)
            except ValueError:
                continue
            mapped = address.ipv4_mapped if isinstance(address, IPv6Address) else None
            yield Peer(str(mapped or address), port, established=row[2] == "01")

    def _called(self) -> Iterator[str]:
        for row in self.all("firewall-called"):
            with suppress(ValueError):
                yield str(ip_address(proc_address(row[0])))

    def _disks(self) -> tuple[tuple[str, DiskState], ...]:
        found = []
        for path, total, free, point, words, *_ in self.all("disk"):
            options = words.split(",")
            found.append((path, DiskState(_number(total), _number(free), point, "ro" in options, "noexec" in options)))
        return tuple(found)
