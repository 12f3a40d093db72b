# .gitlab-ci.yml of a project that tests itself with Stormglass, on a privileged runner. The variable STORMGLASS_URL is
# the download URL of the `stormglass` binary that `cargo build --release` builds.
promises:
  image: python:3.12-slim-bookworm
  timeout: 15 minutes
  script:
    - python3 -c 'import os, urllib.request; urllib.request.urlretrieve(os.environ["STORMGLASS_URL"], "stormglass.bin")'
    - chmod +x stormglass.bin
    - ./stormglass.bin suite stormglass/promises.toml --jobs 2 --retry-harness 1
  artifacts:
    when: always
    paths: [runs/suite-promises/]
    reports:
      junit: runs/suite-promises/junit.xml
