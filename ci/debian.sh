# shellcheck shell=bash
# Functions that unpack the packages of any Debian release, without root. They use this machine's mirror and keyring,
# and keep package lists of their own in the directory $PACKAGE_LISTS.

debian_mirror() {
    # shellcheck disable=SC2016 # apt expands the format.
    apt-get indextargets --no-release-info --format '$(REPO_URI)' | grep -E '/debian(\.list)?/$' | sed -n 1p
}

# apt_of RELEASE TOOL ARGUMENT...: runs apt-get or apt-cache as on an empty system of that release.
apt_of() {
    local release=$1 state=$PACKAGE_LISTS/$1
    local options=(-q -o "Dir::Etc::SourceList=$state.list" -o Dir::Etc::SourceParts=/dev/null
        -o "Dir::State::Lists=$state" -o "Dir::Cache=$state" -o Dir::State::status=/dev/null)
    if [ ! -d "$state" ]; then
        mkdir -p "$state/partial"
        echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg target=Packages] $(debian_mirror)" \
            "$release main" >"$state.list"
        timeout 300 apt-get -q "${options[@]}" update >&2
    fi
    timeout 300 "$2" "${options[@]}" "${@:3}"
}

# with_dependencies RELEASE PACKAGE...: prints the packages that an installation needs, one on each line.
with_dependencies() {
    apt_of "$1" apt-get --simulate --no-install-recommends install "${@:2}" | awk '$1 == "Inst" { print $2 }'
}

# unpack_packages DIR RELEASE PACKAGE...: adds the files of exactly these packages to DIR.
unpack_packages() {
    local dir=$1 release=$2 downloads file
    shift 2
    downloads=$(mktemp -d -p "$PACKAGE_LISTS")
    mkdir -p "$dir"
    (cd "$downloads" && apt_of "$release" apt-get -q download "$@")
    for file in "$downloads"/*.deb; do
        dpkg-deb --fsys-tarfile "$file" | tar --extract --keep-directory-symlink --directory "$dir"
    done
    rm -r "$downloads"
}
