"""What a member does by itself about corrupt or lost files. Begin with start.py."""
