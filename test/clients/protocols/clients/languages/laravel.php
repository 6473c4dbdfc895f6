<?php

// Boots Laravel's cache with the default store and the prefixes of a new application. Neither that
// store nor Redis's data connection is configured, so the example fails if a lock uses them.

use Illuminate\Support\Facades\Cache;

require 'work.php';

function env(string $name): string
{
    return getenv($name);
}

foreach (['Cache', 'Config', 'Container', 'Redis'] as $component) {
    require_once "Illuminate/$component/autoload.php";
}

$app = new Illuminate\Container\Container();
$app['config'] = new Illuminate\Config\Repository([
    'database' => ['redis' => [
        'client' => 'phpredis',
        'options' => ['cluster' => 'redis', 'prefix' => 'laravel_database_'],
        // EXAMPLE
    ]],
    'cache' => ['default' => 'file', 'prefix' => 'laravel_cache', 'stores' => ['redis' => [
        'driver' => 'redis',
        'connection' => 'cache',
        // EXAMPLE
    ]]],
]);
(new Illuminate\Redis\RedisServiceProvider($app))->register();
(new Illuminate\Cache\CacheServiceProvider($app))->register();
Cache::setFacadeApplication($app);

// EXAMPLE
