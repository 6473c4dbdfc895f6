# Runs the operations of a client, and prints a line of JSON for each.
require "json"

def report(test, outcome, text = "")
  puts JSON.generate(test: test, outcome: outcome, text: text)
  $stdout.flush
end

# Loads libraries, or says that they are not on this machine.
def load_or_skip(*libraries, package:)
  libraries.each { |library| require library }
rescue LoadError
  report("version", "skipped", "there is no #{package}")
  report("", "end")
  exit
end

# Calls each operation with the host and the port of the server.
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
  raise "it does not hold that #{what}" unless holds
end
