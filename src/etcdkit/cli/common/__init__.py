"""What the programs share: flags, the tree of commands, exit codes, printers, completion."""
