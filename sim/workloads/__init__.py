"""What clients and operators ask of the cluster."""
