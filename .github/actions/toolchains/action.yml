# Python is not set up here, because actions/setup-python has no builds for the Debian containers of
# the tests. Those jobs get it from their image.
name: toolchains
description: Sets up the Node.js, JDK and Maven that the project requires.
runs:
  using: composite
  steps:
    - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
      with:
        node-version: 26
    - uses: actions/setup-java@b6effb05e454b25005698d916606bdc6ffcbf961 # v5.7.0
      with:
        distribution: temurin
        java-version: 25
    - name: set up Maven
      shell: bash
      run: |
        cd "$RUNNER_TEMP"
        curl --fail --silent --show-error --retry 5 --output maven.tar.gz \
          "https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$VERSION/apache-maven-$VERSION-bin.tar.gz"
        sha256sum --check <<<"$SHA256  maven.tar.gz"
        tar --extract --file maven.tar.gz
        echo "$PWD/apache-maven-$VERSION/bin" >>"$GITHUB_PATH"
      env:
        VERSION: 3.10.3
        SHA256: b1700e1b386c37af31b844749c33b478b7074646af6bd7f399eede47538176a1
