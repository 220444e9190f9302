"""The virtual world: clocks, disks and networks, and the members and clusters that run the shipped code on them."""
