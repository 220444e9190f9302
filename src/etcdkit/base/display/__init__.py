"""Text for people that several layers show: keys, objects, settings without passwords, and advice."""
