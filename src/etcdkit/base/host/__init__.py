"""What the operating system and the machine give a process: system calls, forks and memory."""
