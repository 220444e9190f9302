"""Checksums of the store: their format, how commits update them, and how reads verify them."""
