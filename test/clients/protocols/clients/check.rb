# Runs a client's operations, and prints one line of JSON for each.
require "json"

def report(test, outcome, text = "")
  puts JSON.generate(test: test, outcome: outcome, text: text)
  $stdout.flush
end

# Loads libraries, or reports that they are not installed.
def load_or_skip(*libraries, package:)
  libraries.each { |library| require library }
rescue LoadError
  report("version", "skipped", "not installed: #{package}")
  report("", "end")
  exit
end

# Calls each operation with the server's host and port.
def check(version, operations)
  report("version", "ok", version)
  host, port = ARGV
  operations.each do |test, operation|
    operation.call(host, Integer(port))
    report(test, "ok")
  rescue StandardError => e
    report(test, "failed", e.full_message(highlight: false))
  end
  report("", "end")
end

def assert(holds, what)
  raise "expected that #{what}" unless holds
end
