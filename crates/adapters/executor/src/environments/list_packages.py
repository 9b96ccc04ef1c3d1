"""Writes the installed packages to a file, as lines of name and version.

Further arguments name installers whose packages are left out.
"""

import email
import sys
from pathlib import Path


def main() -> None:
    try:
        from importlib import metadata
    except ImportError:  # Python 3.7
        patterns = ("*.dist-info/METADATA", "*.egg-info/PKG-INFO")
        files = [file for place in sys.path for pattern in patterns for file in Path(place).glob(pattern)]
        found = []
        for file in files:
            fields, installer = email.message_from_bytes(file.read_bytes()), file.with_name("INSTALLER")
            found.append((fields["Name"], fields["Version"], installer.read_text() if installer.exists() else ""))
    else:
        found = [(one.metadata["Name"], one.version, one.read_text("INSTALLER") or "") for one in metadata.distributions()]
    lines = {f"{name} {version}" for name, version, installer in found if name and installer.strip() not in sys.argv[2:]}
    Path(sys.argv[1]).write_text("\n".join(sorted(lines)))


main()
