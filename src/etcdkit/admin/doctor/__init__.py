"""`etcdctl doctor`: `survey` reads the members, `checks` finds the problems in what was read, `diagnosis` runs both."""
