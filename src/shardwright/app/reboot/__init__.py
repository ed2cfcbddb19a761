"""`reboot`: patches and reboots the hosts one at a time, while clients are served."""
