"""The firewall of a host: who may reach the ports of a cluster. Pure.

In netfilter, an accept in one table does not override a drop in another. So there are two halves. An nftables table of
our own closes the ports to strangers (`table`), whatever other rules allow. Where firewalld or ufw is active, rules
there open the ports to those who may connect (`firewalld`, `ufw`).

Without `firewall.clients`, there is only the table, and it has only the ports of the cluster bus.
"""
