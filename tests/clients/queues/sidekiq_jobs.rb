# Sidekiq runs plain, bulk, scheduled, retried and dying jobs. Its server loads this file too.
require "sidekiq"
require "sidekiq/api"
require "timeout"

ENV["REDIS_URL"] = "redis://127.0.0.1:#{ENV.fetch('REDIS_PORT')}"
Redis.silence_deprecations = true
Sidekiq.options[:poll_interval_average] = 0.5

class Square
  include Sidekiq::Worker
  sidekiq_retry_in { 1 }

  def perform(number, fails_once = false)
    Sidekiq.redis do |redis|
      raise "the first attempt fails" if fails_once && redis.incr("attempts:#{number}") == 1

      redis.hset("squares", number, number * number)
    end
  end
end

class Hopeless
  include Sidekiq::Worker
  sidekiq_options retry: 0

  def perform
    raise "every attempt fails"
  end
end

def wait_until
  Timeout.timeout(90) { sleep 0.1 until yield }
end

def round(first)
  Square.perform_async(first)
  Square.perform_in(1, first + 1)
  Square.set(queue: "urgent").perform_async(first + 2, true)
  Square.perform_bulk((first + 3...first + 8).map { |it| [it] })
  squares = (0...first + 8).to_h { |it| [it.to_s, (it * it).to_s] }
  wait_until { Sidekiq.redis { |redis| redis.hgetall("squares") } == squares }
end

unless Sidekiq.server?
  $stdout.sync = true
  server = spawn(*%w[sidekiq -c 3 -q urgent -q default -r], File.expand_path(__FILE__), out: :err)
  Hopeless.perform_async
  round(0)

  # Sidekiq loses a job whose BRPOP has an unknown outcome, so its workers only wait during the kill.
  puts "working"
  $stdin.gets
  round(8)

  wait_until { Sidekiq::ProcessSet.new.map { |it| it["pid"] } == [server] }
  Process.kill("TERM", server)
  raise "the server failed" unless Process.wait2(server).last.success?
  raise "the dead job is missing" unless Sidekiq::DeadSet.new.map(&:klass) == ["Hopeless"]

  stats = Sidekiq::Stats.new
  raise "jobs are left" unless [stats.enqueued, stats.scheduled_size, stats.retry_size].all?(&:zero?)

  puts "finished #{Sidekiq.redis { |redis| redis.hlen('squares') }}"
end
