"""What goes wrong: disks, power, memory and connections."""
