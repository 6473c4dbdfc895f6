//go:build linux

package e2e

import "testing"

// A thousand Python threads connect, wait at a barrier, and then each acquire a different lock.
// Because of the GIL, some send their request long after connecting.
func TestAThousandThreads(t *testing.T) {
	t.Parallel()
	runPython(t, start(t, options{volatile: true, level: "info"}), `
import http.client, os, threading, urllib.parse
server, name = urllib.parse.urlsplit(os.environ["SERVER"]), os.environ["NAME"] + "Crowd"
threads = 1000
ready, responses = threading.Barrier(threads), {}

def take(i):
    try:
        connection = http.client.HTTPConnection(server.hostname, server.port, timeout=120)
        connection.connect()
        ready.wait()
        connection.request("GET", f"/getLock/{name}{i}")
        responses[i] = connection.getresponse().read().decode()
    except Exception as e:
        responses[i] = repr(e)

workers = [threading.Thread(target=take, args=(i,)) for i in range(threads)]
for t in workers: t.start()
for t in workers: t.join()
failed = {i: a for i, a in responses.items() if len(a) != 32}
assert len(responses) == threads and not failed, f"{len(failed)} failed: {list(failed.values())[:3]}"
print("\n".join(responses.values()))
`)
}
