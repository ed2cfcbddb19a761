"""Hosts with a firewall, as a look finds them."""

from __future__ import annotations

from tests.kit.projects import specs
from tests.unit.hosts.conftest import seen

from shardwright.platforms.hosts.firewall import table
from shardwright.platforms.hosts.firewall.rules import Rules
from shardwright.platforms.hosts.firewall.state import FirewallState

TAG = f"shardwright-{specs.lab().name}"
STRANGER = "198.51.100.7"
LISTING = """\
table inet shardwright-a {
	chain input {
		type filter hook input priority filter; policy accept;
		iif "lo" return
		tcp dport 16379 jump members
		tcp dport { 6379, 6380 } jump clients
	}

	chain members {
		ip saddr { 10.0.0.10, 10.0.0.2 } return
		drop
	}

	chain clients {
		ip saddr 192.0.2.0/24 return
		ip6 saddr 2001:db8::/32 return
		goto members
	}

	chain metrics {
		goto clients
	}
}
"""


def host_with(loaded: Rules | None = None, **fields):
    """A host on which the table for `loaded` is in force."""
    listing = table.table_text(TAG, loaded).splitlines()[4:] if loaded else ()
    firewall = FirewallState(**{"has_nft": True, "table": tuple(listing), "recorded": loaded} | fields)
    return seen("bare-debian-12", firewall=firewall)
