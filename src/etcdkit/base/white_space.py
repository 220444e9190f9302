"""White space as Go sees it. Python's `strip()`, `split()` and `\\\\s` take more characters for it."""

from __future__ import annotations

from typing import Final

# unicode.IsSpace, which strings.TrimSpace and fmt's scanners use. Python adds the separators U+001C to U+001F.
SPACES: Final = (
    "\t\n\v\f\r \x85\xa0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200a"
    "\u2028\u2029\u202f\u205f\u3000"
)
# The class of white space in Go's regular expressions. Even with re.ASCII, Python adds the vertical tab.
REGEXP_SPACES: Final = "\t\n\f\r "
