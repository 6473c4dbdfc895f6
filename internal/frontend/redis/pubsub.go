package redis

import (
	"io"
	"strings"
)

// Some libraries wait for a message that tells of an unlock. The server has no channels: it sends these messages when a hold ends, on
// whatever node and through whatever protocol.

// topic is what a client has subscribed to.
type topic struct {
	pattern bool
	name    string
}

// news is a message to a client.
type news struct{ pattern, channel, text string }

const (
	// Redisson's RLock has a channel for each lock: this and {name}, or only the name if there is a brace in it.
	redissonChannel = "redisson_lock__channel:"
	// Spring Integration's registry R subscribes to R-channel:* for its locks, whose names begin with R:.
	springPattern = "-channel:*"
)

// listen sends the client the messages of a topic, for locks at which it may look, until stop is called.
func (c *client) listen(t topic) (stop func(), err error) {
	sees := c.svc.CanRead(c.conn.Caller())
	if registry, ok := strings.CutSuffix(t.name, springPattern); ok && t.pattern {
		return c.door.whenFree(c.svc, watch{name: registry + ":", prefix: true, wake: func(lock string) {
			if sees(lock) {
				c.hear(news{t.name, registry + "-channel:" + lock, lock})
			}
		}}), nil
	}
	lock, ok := strings.CutPrefix(t.name, redissonChannel)
	if !ok || t.pattern {
		// Redisson finds the caller to inform by the name of the command.
		return nil, fault("ERR " + map[bool]string{false: "SUBSCRIBE", true: "PSUBSCRIBE"}[t.pattern] + " refused: this is DoubleDutch, a lock server, and no Redis. " +
			"It has no publish/subscribe, but for the channels of Redisson's RLock and of Spring Integration's RedisLockRegistry")
	}
	wake := func(lock string) {
		if sees(lock) {
			c.hear(news{"", t.name, "0"})
		}
	}
	stop = c.door.whenFree(c.svc, watch{name: lock, wake: wake})
	if inner := strings.TrimSuffix(strings.TrimPrefix(lock, "{"), "}"); "{"+inner+"}" == lock {
		stopAsItIs := stop
		stopInner := c.door.whenFree(c.svc, watch{name: inner, wake: wake})
		stop = func() { stopAsItIs(); stopInner() }
	}
	return stop, nil
}

func subscription(pattern bool) spec {
	word := map[bool]string{false: "subscribe", true: "psubscribe"}[pattern]
	return spec{1, -1, func(t *tx, w []string) (any, error) {
		c := t.c
		for _, name := range w {
			t := topic{pattern, name}
			if c.topics[t] == nil {
				if len(c.topics) >= maxChannels {
					return nil, fault("ERR too many channels")
				}
				stop, err := c.listen(t)
				if err != nil {
					c.turnedAway = true
					return nil, err
				}
				c.topics[t] = stop
			}
			c.answer(push{word, name, int64(len(c.topics))})
		}
		return silence, nil
	}, byItself}
}

func unsubscription(pattern bool) spec {
	word := map[bool]string{false: "unsubscribe", true: "punsubscribe"}[pattern]
	return spec{0, -1, func(t *tx, w []string) (any, error) {
		c := t.c
		if len(w) == 0 {
			for t := range c.topics {
				if t.pattern == pattern {
					w = append(w, t.name)
				}
			}
		}
		if len(w) == 0 {
			c.answer(push{word, nil, int64(len(c.topics))})
		}
		for _, name := range w {
			c.drop(topic{pattern, name})
			c.answer(push{word, name, int64(len(c.topics))})
		}
		if c.turnedAway && len(c.topics) == 0 {
			return nil, io.EOF // before Redisson tells its program of the refusal, it waits for 3 seconds, or until the connection ends
		}
		return silence, nil
	}, byItself}
}

func (c *client) drop(t topic) {
	if stop := c.topics[t]; stop != nil {
		stop()
		delete(c.topics, t)
	}
}

// hear passes on news. A message that the client has not read yet is not sent twice. A client that reads nothing is cut off, as Redis does.
func (c *client) hear(n news) {
	c.hearing.Lock()
	defer c.hearing.Unlock()
	if c.unheard == nil {
		c.unheard = make(map[news]struct{})
		go c.writeNews()
	}
	if c.unheard[n] = struct{}{}; len(c.unheard) > maxNews {
		c.conn.Abort()
	}
}

// writeNews writes all messages for the client.
func (c *client) writeNews() {
	for {
		c.hearing.Lock()
		unheard := c.unheard
		if c.unheard = make(map[news]struct{}); len(unheard) == 0 {
			c.unheard = nil
			c.hearing.Unlock()
			return
		}
		c.hearing.Unlock()
		for n := range unheard {
			if n.pattern != "" {
				c.write(push{"pmessage", n.pattern, n.channel, n.text})
			} else {
				c.write(push{"message", n.channel, n.text})
			}
		}
		_ = c.flush(false)
	}
}
