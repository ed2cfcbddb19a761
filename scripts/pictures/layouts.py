"""Pictures of where things run."""

from __future__ import annotations

from scripts.pictures.canvas import DOWN, PRIMARY, REPLICA, TOOL, Canvas


def what_runs_where() -> Canvas:
    canvas = Canvas("A cluster on three hosts", 420)
    canvas.box(20, 16, 440, 70, "*Control machine\nshardwright, pyinfra or Ansible\nspec, secrets, reports", TOOL)
    canvas.box(510, 16, 230, 70, "*Your applications")
    canvas.arrow((130, 86), (130, 146))
    canvas.text(270, 115, "only during a run: ssh to the hosts,\nand commands to the servers")
    canvas.arrow((570, 86), (570, 146))
    canvas.text(650, 115, "straight to\nthe servers' ports")
    canvas.box(20, 146, 720, 258, "")
    for number, x in enumerate((32, 268, 504), start=1):
        canvas.frame(x, 158, 224, 206, f"host {number}")
        canvas.box(x + 10, 194, 204, 34, "systemd runs the guard", TOOL)
        servers = [
            (x + 10, f"*primary\nshard {number}", PRIMARY),
            (x + 117, f"*replica\nshard {number % 3 + 1}", REPLICA),
        ]
        for left, text, fill in servers:
            canvas.arrow((left + 48, 228), (left + 48, 250))
            canvas.box(left, 250, 97, 50, text, fill)
            canvas.arrow((left + 48, 300), (left + 48, 322))
            canvas.box(left, 322, 97, 32, "data files")
    canvas.text(380, 384, "The servers replicate and elect primaries among themselves.")
    return canvas


def two_sites() -> Canvas:
    canvas = Canvas("A cluster in two sites, before and after the loss of one", 270)
    canvas.text(190, 32, "*Every day\nprimary_zone: a")
    canvas.text(580, 32, "*After the loss of site a\nprimary_zone: b")
    sites = [
        (20, "site a", "primary", PRIMARY),
        (240, "site b", "replica", REPLICA),
        (440, "site a", "lost", DOWN),
        (600, "site b", "primary", PRIMARY),
    ]
    rows = (96, 138, 180)
    for x, name, role, fill in sites:
        canvas.frame(x, 62, 120, 162, name)
        for number, y in enumerate(rows, start=1):
            canvas.box(x + 10, y, 100, 34, role if fill == DOWN else f"{role} {number}", fill)
    for y in rows:
        canvas.arrow((130, y + 17), (250, y + 17))
    canvas.text(190, 98, "replication")
    canvas.text(190, 246, "Only primaries vote, so site b can elect nobody.")
    canvas.text(580, 246, "You run: deploy --allow discards-writes")
    return canvas


def kubernetes_objects() -> Canvas:
    canvas = Canvas("The objects of a cluster named cache", 530)
    canvas.frame(20, 16, 720, 100, "Helm installs, and uninstalls")
    canvas.box(34, 52, 200, 50, "*ConfigMap\nyour spec")
    canvas.arrow((234, 77), (280, 77))
    canvas.box(280, 52, 200, 50, "*Deployment\ncache-reconciler", TOOL)
    canvas.box(526, 52, 200, 50, "*CronJobs, if you want\nbackups and drills", TOOL)
    canvas.arrow((380, 102), (380, 156))
    canvas.text(545, 136, "deploys; without Helm, you run the deploy")
    canvas.frame(20, 156, 720, 358, "A deploy creates; these outlive the release")
    canvas.box(34, 192, 692, 34, "Service cache: leads clients to any Ready pod")
    for shard, x in enumerate((34, 269, 504), start=1):
        canvas.arrow((x + 111, 226), (x + 111, 250))
        canvas.frame(x, 250, 222, 98, f"StatefulSet cache-shard-{shard}")
        for left, text, fill in ((x + 9, "*pod 0\nprimary", PRIMARY), (x + 116, "*pod 1\nreplica", REPLICA)):
            canvas.box(left, 286, 97, 50, text, fill)
            canvas.arrow((left + 48, 336), (left + 48, 370))
            canvas.box(left, 370, 97, 50, "its Service\nand claim")
    canvas.box(34, 448, 222, 50, "*ConfigMap and Secret\nsettings, guard, passwords")
    canvas.box(269, 448, 222, 50, "*PodDisruptionBudget\none eviction at a time")
    canvas.box(504, 448, 222, 50, "*NetworkPolicy\nonly members reach the bus")
    return canvas
