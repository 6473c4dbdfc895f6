package redis

import "time"

const (
	maxRequest          = 256 << 10 // bytes of a command, where a word counts argOverhead more
	argOverhead         = 16
	protoMaxArgs        = 1 << 20   // of a command that is refused, and
	protoMaxBulk        = 512 << 20 // of a word in it; longer ones end the connection, as in Redis
	maxKeys             = 256       // that one command changes
	maxOwner            = 128       // bytes of a client's name that listings show
	maxScripts          = 1000      // that the server remembers
	maxScript           = 16 << 10  // bytes of one; the time to compile it grows with their square
	maxInstructions     = 1_000_000 // of one run of a script
	maxString           = 64 << 10  // bytes of a text that a script makes
	bytesPerInstruction = 64        // that a script makes count as one instruction: so all of them together have a bound, too
	maxRuns             = 20        // of a command whose keys change while it runs
	maxAtOnce           = 500       // keys that are changed at the same time
	maxQueued           = 10_000    // commands of a transaction
	maxPage             = 1000      // locks that are read in one step of a listing
	maxListed           = 100_000   // keys in an answer
	maxChannels         = 1000      // of one connection
	maxTogether         = 16 << 10  // bytes of answers to commands that came together
	maxPendingMessages  = 10_000    // for a client that does not read them
	maxAuxKeys          = 10_000
	maxAuxKeyBytes      = 4 << 10 // bytes of one, with its name
	maxAsking           = 10_000  // clients whose place is remembered

	maxAuxKeyTTL = time.Minute
	askedAgain   = 5 * time.Second        // so long at least, a client can come back to its place
	firstStay    = 50 * time.Millisecond  // in a queue, of a client that has not asked before
	headStart    = 15 * time.Millisecond  // so much longer than it has, a client counts as waiting: it soon goes away, and then misses turns
	longestStay  = 250 * time.Millisecond // of one that comes again and again
	stayOfTTL    = 40                     // a client stands in a queue for a fortieth of the lifetime at most: some libraries give up after a twentieth
	replaceWait  = 10 * time.Second       // until a holder has made way, which takes as long as a command does
)
