# The lock that ActiveRecord takes for migrations, through mysql2.
require_relative "check"
load_or_skip "active_record", "mysql2", package: "ruby-activerecord and ruby-mysql2"

def connect(host, port)
  ActiveRecord::Base.establish_connection(adapter: "mysql2", host: host, port: port, username: "worker", database: "app") unless ActiveRecord::Base.connected?
  ActiveRecord::Base.connection_pool.checkout
end

check ActiveRecord.version.to_s, {
  "lock" => lambda do |host, port|
    mine, other = connect(host, port), connect(host, port)
    assert mine.get_advisory_lock("rails:lock"), "a free lock is granted"
    assert !other.get_advisory_lock("rails:lock"), "a held lock is not granted"
    assert !other.release_advisory_lock("rails:lock"), "only the holder releases it"
    assert mine.release_advisory_lock("rails:lock"), "the holder releases it"
  end,
  "wait" => lambda do |host, port|
    mine, other = connect(host, port), connect(host, port)
    assert mine.get_advisory_lock("rails:wait"), "a free lock is granted"
    Thread.new { sleep 0.3; mine.release_advisory_lock("rails:wait") }
    assert other.get_advisory_lock("rails:wait", 60), "a waiter gets the lock"
  end,
}
