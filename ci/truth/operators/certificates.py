"""Makes `cert.pem` and `key.pem`, which all servers of a case share."""

import subprocess
from pathlib import Path

from operators.case import HOST, OTHER_NAME, SELF_SIGNED, SERVER_NAME, Case

NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"


def trusted(case: Case, folder: Path) -> Path:
    return folder / ("cert.pem" if case.tls == SELF_SIGNED else "ca.pem")


def create(case: Case, folder: Path) -> None:
    names = f"DNS:{SERVER_NAME}" if case.tls == OTHER_NAME else f"DNS:localhost,IP:{HOST}"
    request = f"req {NEW_KEY} -keyout key.pem -subj /CN=server -addext subjectAltName={names}"
    if case.tls == SELF_SIGNED:
        openssl(f"{request} -x509 -out cert.pem", folder)
    else:
        openssl(f"req {NEW_KEY} -keyout ca-key.pem -subj /CN=authority -x509 -out ca.pem", folder)
        openssl(f"{request} -out request.pem", folder)
        sign(folder / "cert.pem", days=2)
    # HAProxy looks for the key under this name.
    (folder / "cert.pem.key").symlink_to("key.pem")


def sign(certificate: Path, days: int) -> None:
    words = "x509 -req -in request.pem -CA ca.pem -CAkey ca-key.pem -copy_extensions copy"
    openssl(f"{words} -days {days} -out {certificate.name}", certificate.parent)


def openssl(words: str, folder: Path) -> None:
    subprocess.run(["openssl", *words.split()], cwd=folder, check=True, capture_output=True, timeout=60)
