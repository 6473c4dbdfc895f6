# The formula for Homebrew. make release fills in the version and the checksums.
class Doubledutch < Formula
  desc "Distributed lock service and command-line client"
  homepage "https://github.com/doubledutch-lock/doubledutch"
  version "VERSION"
  license "Apache-2.0"

  on_macos do
    on_arm do
      url "https://github.com/doubledutch-lock/doubledutch/releases/download/vVERSION/doubledutch_VERSION_darwin_arm64.tar.gz"
      sha256 "SHA256 of doubledutch_VERSION_darwin_arm64.tar.gz"
    end
    on_intel do
      url "https://github.com/doubledutch-lock/doubledutch/releases/download/vVERSION/doubledutch_VERSION_darwin_amd64.tar.gz"
      sha256 "SHA256 of doubledutch_VERSION_darwin_amd64.tar.gz"
    end
  end
  on_linux do
    on_arm do
      url "https://github.com/doubledutch-lock/doubledutch/releases/download/vVERSION/doubledutch_VERSION_linux_arm64.tar.gz"
      sha256 "SHA256 of doubledutch_VERSION_linux_arm64.tar.gz"
    end
    on_intel do
      url "https://github.com/doubledutch-lock/doubledutch/releases/download/vVERSION/doubledutch_VERSION_linux_amd64.tar.gz"
      sha256 "SHA256 of doubledutch_VERSION_linux_amd64.tar.gz"
    end
  end

  def install
    bin.install "doubledutch"
    man1.install Dir["man/*.1"]
    bash_completion.install "completions/doubledutch.bash" => "doubledutch"
    fish_completion.install "completions/doubledutch.fish"
    zsh_completion.install "completions/_doubledutch"
  end

  service do
    run [opt_bin/"doubledutch", "serve", "--quiet", "--data-dir", var/"doubledutch"]
    keep_alive true
    log_path var/"log/doubledutch.log"
    error_log_path var/"log/doubledutch.log"
  end

  test do
    assert_match version.to_s, shell_output("#{bin}/doubledutch version")
  end
end
