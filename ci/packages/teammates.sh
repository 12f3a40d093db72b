# shellcheck shell=bash
# The last steps of ci/packages/try: moves its projects, and opens them on imitations of other platforms.
set -euo pipefail
python=~/wheel/.venv/bin/python

# skips SUMMARY COMMAND...: the fault test is skipped with a reason, and fails with that reason in CI.
skips() {
    local output reason='Stormglass (needs Linux|is installed for)'
    output=$("${@:2}" 2>&1)
    [[ $output =~ $reason && $output == *"$1"* ]]
    if output=$(CI=true "${@:2}" 2>&1); then return 1; fi
    [[ $output =~ $reason ]]
}

case $(uname -m) in
x86_64) machine=aarch64 cpu=arm64 ;;
*) machine=x86_64 cpu=x64 ;;
esac

"$python" -m pip install uv==0.14.0
uv=("$python" -m uv --offline)
mkdir -p author/third_party
cp ~/*.whl author/third_party
printf '[project]\nname = "shop"\nversion = "1"\nrequires-python = ">=3.9"\n' >author/pyproject.toml
(cd author && "${uv[@]}" add --no-sync --dev third_party/stormglass-*.whl)
mv author python
mv ~/npm ~/go .

cd python
for platform in aarch64-apple-darwin x86_64-pc-windows-msvc "$machine-unknown-linux-gnu"; do
    rm -rf .venv
    "${uv[@]}" sync --locked --python-platform "$platform"
done
for platform in macosx_14_0_arm64 win_amd64 "manylinux2014_$machine"; do
    "$python" -m pip install --no-index --no-deps --platform "$platform" --target "$platform" third_party/*.whl
done
cp ~/wheel/test_cart.py .
for imitation in 'system = lambda: "Darwin"' 'system = lambda: "Windows"' "machine = lambda: '$machine'"; do
    echo "import platform; platform.$imitation" >conftest.py
    skips '1 skipped' "$python" -B -m pytest -rs test_cart.py
done

cd ../npm
for imitation in platform=darwin platform=win32 "arch=$cpu"; do
    echo "Object.defineProperty(process, '${imitation%=*}', { value: '${imitation#*=}' })" >"$imitation.cjs"
    # An imitated Windows cannot open files. A dry run still checks each package's platform.
    is_dry=false
    if [ "$imitation" = platform=win32 ]; then is_dry=true; fi
    NODE_OPTIONS="-r $PWD/$imitation.cjs" npm ci --dry-run=$is_dry --prefer-offline --no-audit --no-fund
    # `npm test` puts the launcher into PATH.
    skips 'skipped 1' env "PATH=$PWD/node_modules/.bin:$PATH" node -r "./$imitation.cjs" cart.test.mjs
done

cd ../go
export GOPROXY=off CGO_ENABLED=0
go mod download
go mod tidy
for platform in darwin/arm64 windows/amd64 linux/arm64; do
    GOOS=${platform%/*} GOARCH=${platform#*/} go test -c -vet=off
done
skips '--- SKIP' go test -v -ldflags='-X stormglass.system=darwin'
