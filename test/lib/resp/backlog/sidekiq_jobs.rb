# The Sidekiq application of faults/queue_backlog.bats, which describes its subcommands.
require 'digest/sha1'
require 'securerandom'
require 'sidekiq'
require 'sidekiq/api'

BATCH = 1000
Redis.silence_deprecations = true

class Job
  include Sidekiq::Worker
  attr_accessor :retried

  def perform(number, text, sum)
    raise 'wrong payload' unless Digest::SHA1.hexdigest(text) == sum

    fails = number % 20 < 2 && !retried
    File.write(fails ? 'failed' : 'done', "#{number}\n", mode: 'a')
    raise 'planned failure' if fails
  end
end

# Only middleware can see a job's retry count.
class MarkRetries
  def call(job, message, _queue)
    job.retried = message.key?('retry_count')
    yield
  end
end
Sidekiq.server_middleware.add(MarkRetries)

def arguments(number)
  text = SecureRandom.base64(2250)
  [number, text, Digest::SHA1.hexdigest(text)]
end

def fill(first, stop)
  (first...stop).each_slice(2 * BATCH) do |numbers|
    delayed, ready = numbers.partition(&:odd?).map { |half| half.map { |number| arguments(number) } }
    Sidekiq::Client.push_bulk('class' => Job, 'args' => ready)
    Sidekiq::Client.push_bulk('class' => Job, 'args' => delayed, 'at' => Time.now.to_f + 1)
  end
end

def work
  exec 'sidekiq', '--require', File.expand_path(__FILE__)
end

def purge(count)
  sets = [Sidekiq::Queue, Sidekiq::ScheduledSet, Sidekiq::RetrySet, Sidekiq::DeadSet].map(&:new)
  raise "expected #{count} jobs, found #{sets.map(&:size)}" unless sets.sum(&:size) == count

  sets.each(&:clear)
  Sidekiq::Stats.new.reset
end

send(ARGV.first, *ARGV.drop(1).map(&:to_i)) if $PROGRAM_NAME == __FILE__
