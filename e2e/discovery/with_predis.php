<?php
// Predis in Sentinel mode, as the user shop. Like a web request, each round makes a new client that reads
// first. It prints a line for each round. The environment is that of with_redis_py.py.

require "Predis/Autoloader.php";
Predis\Autoloader::register();

$login = ["username" => "shop", "password" => "secret", "timeout" => 1, "read_write_timeout" => 1];
$sentinel = function ($address) use ($login) {
    [$host, $port] = explode(":", $address);
    return new Predis\Connection\Parameters(["host" => $host, "port" => $port] + $login);
};
$sentinels = array_map($sentinel, explode(",", getenv("UNDERPIN_NODES")));
$options = ["replication" => "sentinel", "service" => "mymaster", "parameters" => $login];

for ($written = 0; ; usleep(10000)) {
    try {
        $client = new Predis\Client($sentinels, $options);
        $read = (int) $client->get("shop:predis");
        $is_from_replica = $client->getConnection()->getCurrent()->getParameters()->alias !== "master";
        $client->set("shop:predis", $written + 1);
        if ($read >= $written++ && $is_from_replica) {
            echo "done\n";
        }
    } catch (Predis\PredisException $error) {
        fwrite(STDERR, $error->getMessage() . "\n");
    }
}
