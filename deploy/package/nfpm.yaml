# The contents of the Debian and RPM packages. "make release" fills in VERSION, ARCH and FILES, the
# directory that contains the binary and its manual pages.
name: doubledutch
arch: ${ARCH}
platform: linux
version: ${VERSION}
section: net
priority: optional
maintainer: DoubleDutch maintainers <doubledutch-lock@users.noreply.github.com>
description: |
  Distributed lock service and command-line client
  Provides mutexes, semaphores, rate limits, leader election and run-once jobs.
homepage: https://github.com/doubledutch-lock/doubledutch
license: Apache-2.0
umask: 0o022
contents:
  - {src: "${FILES}/doubledutch", dst: /usr/bin/doubledutch, file_info: {mode: 0755}}
  - {src: "${FILES}/man/*.1.gz", dst: /usr/share/man/man1/}
  - {src: "${FILES}/completions/doubledutch.bash", dst: /usr/share/bash-completion/completions/doubledutch}
  - {src: "${FILES}/completions/doubledutch.fish", dst: /usr/share/fish/vendor_completions.d/doubledutch.fish}
  - {src: "${FILES}/completions/_doubledutch", dst: /usr/share/zsh/vendor-completions/_doubledutch, packager: deb}
  - {src: "${FILES}/completions/_doubledutch", dst: /usr/share/zsh/site-functions/_doubledutch, packager: rpm}
  - {src: LICENSE, dst: /usr/share/doc/doubledutch/copyright}
  - {src: "${FILES}/licenses", dst: /usr/share/doc/doubledutch/licenses, type: tree}
  - {src: deploy/doubledutch.service, dst: /usr/lib/systemd/system/doubledutch.service}
  - {src: deploy/package/service.conf, dst: /usr/lib/systemd/system/doubledutch.service.d/package.conf}
  - {src: deploy/doubledutch-cluster.conf, dst: /usr/share/doc/doubledutch/doubledutch-cluster.conf}
  # dpkg would stop to ask about an existing configuration file, so installed.sh copies this one.
  - {src: deploy/package/env, dst: /usr/share/doubledutch/env}
  - {src: deploy/package/env, dst: /etc/doubledutch/env, type: config|noreplace, file_info: {mode: 0600}, packager: rpm}
scripts:
  postinstall: deploy/package/installed.sh
  preremove: deploy/package/removing.sh
  postremove: deploy/package/removed.sh
overrides:
  deb:
    depends: [passwd]
  rpm:
    depends: [shadow-utils]
deb:
  compression: gzip:6
rpm:
  compression: gzip
  group: System Environment/Daemons
  buildhost: localhost
