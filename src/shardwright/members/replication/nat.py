"""What to tell the user if a host can't reach a server behind NAT."""

NAT_HINT = (
    "the NAT must forward these ports unchanged, also for connections from the host itself and from its neighbours "
    "(hairpin NAT):  shardwright explain addresses"
)
