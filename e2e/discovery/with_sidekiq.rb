# Sidekiq in Sentinel mode. Each job prints a line. The environment is that of with_redis_py.py.
#
#     sidekiq --require ./with_sidekiq.rb

require "sidekiq"

$stdout.sync = true
ca = ENV["UNDERPIN_CA"]
tls = ca ? { ssl: true, ssl_params: { ca_file: ca } } : {}
sentinels = ENV.fetch("UNDERPIN_NODES").split(",").map do |address|
  host, port = address.split(":")
  { host: host, port: Integer(port), **tls }
end
server = { url: "redis://mymaster/2", sentinels: sentinels, role: :master, network_timeout: 1, **tls }

class Job
  include Sidekiq::Worker

  def perform
    puts "done"
  end
end

Sidekiq.configure_server do |config|
  config.redis = server
  config.logger.level = Logger::WARN
  config.on(:startup) do
    Thread.new do
      loop do
        sleep 0.1
        Job.perform_async
      rescue StandardError => e # Whatever it is, the next job is wanted.
        warn e.inspect
      end
    end
  end
end
