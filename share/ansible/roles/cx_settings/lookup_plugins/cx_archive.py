"""lookup('cx_archive', DIRECTORY): the directory as a tar file in base64, so that its secrets can go to a host by stdin."""

import base64
import io
import os
import tarfile
from typing import Any

from ansible.plugins.lookup import LookupBase  # type: ignore


class LookupModule(LookupBase):  # type: ignore[misc]
    def add_directory(self, archive: tarfile.TarFile, directory: str, prefix: str) -> None:
        for name in sorted(os.listdir(directory)):
            if name.startswith("."):  # such as .git; cx ignores them, too
                continue
            path = os.path.join(directory, name)
            if os.path.isfile(path) and not os.path.islink(path):
                with open(self._loader.get_real_file(path), "rb") as file:  # opens a file of ansible-vault
                    entry = archive.gettarinfo(arcname=prefix + name, fileobj=file)
                    entry.mode = os.stat(path).st_mode
                    archive.addfile(entry, file)
                continue
            archive.add(path, prefix + name, recursive=False)
            if os.path.isdir(path) and not os.path.islink(path):
                self.add_directory(archive, path, f"{prefix}{name}/")

    def run(self, terms: list[str], variables: Any = None, **options: Any) -> list[str]:
        packed = io.BytesIO()
        try:
            with tarfile.open(fileobj=packed, mode="w:gz") as archive:
                self.add_directory(archive, terms[0], "")
        finally:
            self._loader.cleanup_all_tmp_files()
        return [base64.b64encode(packed.getvalue()).decode()]
