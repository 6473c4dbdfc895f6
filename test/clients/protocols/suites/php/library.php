<?php

// Loads php-lock for its tests. Debian has all packages that they need, except one that runs closures in child processes.

namespace Spatie\Async {
    final class Pool extends \ArrayObject
    {
        public static function create(): self
        {
            return new self();
        }
    }
}

namespace {
    spl_autoload_register(static function (string $class): void {
        foreach (['Malkusch\Lock\Tests\\' => 'tests/', 'Malkusch\Lock\\' => 'src/'] as $prefix => $directory) {
            $file = getcwd() . '/' . $directory . str_replace('\\', '/', substr($class, strlen($prefix))) . '.php';
            if (str_starts_with($class, $prefix) && is_file($file)) {
                require $file;
                return;
            }
        }
    });
    foreach (['Predis', 'Psr/Log', 'org/bovigo/vfs', 'phpmock', 'phpmock/phpunit'] as $package) {
        require_once "$package/autoload.php";
    }

    /** Starts a process and returns its ID. */
    function async(Closure $code): int
    {
        $pid = pcntl_fork();
        if ($pid === 0) {
            try {
                $code();
            } catch (Throwable $failure) {
                fwrite(STDERR, "$failure\n");
            }
            posix_kill(posix_getpid(), isset($failure) ? SIGABRT : SIGKILL); // skip PHPUnit's shutdown handlers
        }
        return $pid;
    }

    function await(Spatie\Async\Pool $processes): void
    {
        foreach ($processes as $pid) {
            pcntl_waitpid($pid, $status);
            if (pcntl_wtermsig($status) !== SIGKILL) {
                throw new RuntimeException('a process failed');
            }
        }
    }
}
