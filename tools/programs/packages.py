"""Download programs from conda-forge and Debian into the cache, at pinned versions and with checked hashes.

None of them needs a library beyond glibc, so each is a single archive that works wherever it is unpacked.
"""

import hashlib
import http.client
import os
import platform
import re
import shutil
import urllib.request
from dataclasses import dataclass
from pathlib import Path

from tools.programs import artifacts, debs, directories
from tools.programs.errors import LabError, UnavailableError
from tools.programs.progress import Progress

KUBERNETES = (1, 34)
"""The version of the packaged control plane."""


@dataclass(frozen=True)
class Package:
    """An archive for x86-64, by its path in conda-forge or in a Debian mirror."""

    path: str
    sha256: str
    programs: tuple[str, ...]
    tree: str = ""
    """A folder of the archive that is kept whole, because the programs in its `bin` need the other files."""

    @property
    def file(self) -> str:
        return Path(self.path).name

    @property
    def version(self) -> tuple[int, ...]:
        return tuple(map(int, re.findall(r"[-_](\d+)\.(\d+)\.(\d+)", self.file)[0]))

    @property
    def origin(self) -> str:
        return "Debian" if self.path.endswith(".deb") else "conda-forge"


PACKAGES = (
    Package(
        "pool/main/e/etcd/etcd-server_3.5.16-4_amd64.deb",
        "0875921bb0d023f2af9b8e15cdfbe417a03e65731345fb832c40f9c2dd72967b",
        ("etcd",),
    ),
    Package(
        "linux-64/etcd-3.4.16-ha8f183a_0.tar.bz2",
        "0ecaf7feef2caa0eb0d9f7fb5054c40a54d269167020ec870f8697617361e8a4",
        ("etcd",),
    ),
    Package(
        "linux-64/go-1.26.3-h1a1113d_0.conda",
        "79ca91d63d14f0eb151a6e3e199b880e277e8485083f7001321b6c3178f877da",
        ("go",),
        tree="go",
    ),
    Package(
        "linux-64/shellcheck-0.11.0-ha770c72_1.conda",
        "09335c4ce927c3c47ffbe4f13c18b21cc0bf7b661dba8f7caba699f9e9f26bf3",
        ("shellcheck",),
    ),
    Package(
        "linux-64/kubernetes-server-1.34.3-h6950dcc_0.conda",
        "631a0431adb3dde7c9599b4dc0f8b8b2c53d2c7bb3b1dc558f66adef0024c907",
        ("kube-apiserver", "kube-controller-manager", "kube-scheduler"),
    ),
    Package(
        "linux-64/kubernetes-client-1.34.3-h6950dcc_0.conda",
        "1d64241b9bc5bd6513094543b98e19ce80918b9df392cee6e001aebaafadcc8e",
        ("kubectl",),
    ),
    Package(
        "linux-64/kubernetes-node-1.34.3-h6950dcc_0.conda",
        "d1f62e267993e810823d9feecd9937b0295115d285a703e345630a9df4131c16",
        ("kubelet", "kube-proxy"),
    ),
    Package(
        "linux-64/kubernetes-helm-3.19.0-h519d9b9_0.conda",
        "fe3c66055645592d83f85603ad03392cb1df5fa205786f6b3dd5e8548009a899",
        ("helm",),
    ),
    Package(
        "linux-64/syft-1.44.0-hfc2019e_0.conda",
        "52dd0df33a38f6c4d226431bba6da36e6af9a7ed85d1f30c6909bb307bca5f90",
        ("syft",),
    ),
    Package(
        "linux-64/cosign-3.0.4-ha1ccbab_0.conda",
        "047e710de2ebe65c847d811f9f9d8cc39fec1ecca160ef2d38522bd5e825793b",
        ("cosign",),
    ),
    Package(
        "linux-64/actionlint-1.7.12-h8bc977c_0.conda",
        "1fff5ee0d83045ef90104ca83f52b4c44feb4ab2036fc7903fe9733f50721209",
        ("actionlint",),
    ),
)
"""If several packages have the same program, the newest comes first."""


def providing(name: str) -> list[Package]:
    """Return the packages that have a program."""
    return [package for package in PACKAGES if name in package.programs]


def program(name: str, package: Package | None = None) -> Path:
    """Return the path of a program from a package, by default its first one. Download it if necessary.

    Raises:
        LabError: the package is not for this machine, cannot be downloaded, or has another hash.
    """
    if platform.machine() != "x86_64":
        raise UnavailableError(f"The lab knows no package of {name} for {platform.machine()}.", f"put {name} in PATH")
    chosen = package or providing(name)[0]
    target = directories.cache() / "packages" / f"{chosen.programs[0]}-{chosen.sha256[:16]}"
    artifacts.build_once(target, f"downloading {chosen.file}", lambda new: _install(chosen, new))
    return target / "bin" / name if chosen.tree else target / name


def packaged_or_own(name: str) -> Path:
    """Return the path of a program at its pinned version or, if that cannot be downloaded, of the one in PATH."""
    try:
        return program(name)
    except LabError:
        if own := shutil.which(name):
            return Path(own)
        raise


def _install(package: Package, target: Path) -> None:
    scratch = target.with_name(f"{target.name}.parts")
    shutil.rmtree(scratch, ignore_errors=True)  # that of a killed download
    scratch.mkdir()
    try:
        archive = scratch / package.file
        contents = scratch / "contents"
        _download(package, archive)
        _unpack(package, archive, contents)
        if package.tree:
            (contents / package.tree).rename(target)
            return
        target.mkdir()
        for name in package.programs:
            next(contents.glob(f"**/bin/{name}")).rename(target / name)
    finally:
        shutil.rmtree(scratch)


def _url(package: Package) -> str:
    if package.origin == "Debian":
        return f"{debs.View().mirror().rstrip('/')}/{package.path}"
    import rattler

    alias = os.environ.get("CONDA_CHANNEL_ALIAS")
    config = rattler.ChannelConfig(alias.rstrip("/") + "/") if alias else rattler.ChannelConfig()
    return f"{rattler.Channel('conda-forge', config).base_url}{package.path}"


def _download(package: Package, archive: Path) -> None:
    url = _url(package)
    digest = hashlib.sha256()
    remedy = f"Check the connection to {package.origin}, or put {', '.join(package.programs)} in PATH."
    request = urllib.request.Request(url, headers={"User-Agent": "dpu-lab"})
    try:
        with (
            Progress(f"downloading {package.file}") as progress,
            urllib.request.urlopen(request, timeout=60) as response,
            archive.open("wb") as file,
        ):
            size = int(response.headers.get("Content-Length") or 0)
            while chunk := response.read(1 << 18):
                file.write(chunk)
                digest.update(chunk)
                if size:
                    progress.update(file.tell() / size)
    except (OSError, ValueError, http.client.HTTPException) as error:
        raise LabError(f"{url} cannot be downloaded: {error}.", remedy) from error
    if digest.hexdigest() != package.sha256:
        raise LabError(f"{url} has the SHA-256 hash {digest.hexdigest()}, expected {package.sha256}.", remedy)


def _unpack(package: Package, archive: Path, contents: Path) -> None:
    if package.origin == "Debian":
        artifacts.step(f"unpacking {package.file}", ["dpkg-deb", "-x", archive, contents])
        return
    from rattler.package_streaming import extract

    with Progress(f"unpacking {package.file}"):
        extract(archive, contents)
