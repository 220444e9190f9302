"""Go's formats, which users type and scripts parse: flags, durations, URLs and quoted text."""
