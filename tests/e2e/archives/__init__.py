"""The parts of test_archive_model.py: a model of a cluster, the archiver as a process, and one random run."""
