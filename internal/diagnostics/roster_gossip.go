package diagnostics

import (
	"context"
	"encoding/json"
	"slices"
	"time"
)

// This file keeps the rosters of a cluster's nodes alike. In each round, a node tells all members:
//
//   - The requests that it has received since the previous round. The leader also passes on those of
//     the other nodes, because two followers may both reach the leader, but not each other.
//   - The jobs whose list is empty. Only a node that does not know the job accepts that, as after
//     its restart.
//
// No node repeats an old request. One that returns from a partition would otherwise bring back
// replicas that have gone meanwhile.

const (
	rosterTopic = "replicas"

	// maxNewsAge is how long a request may wait for a round, and still be sent.
	maxNewsAge = 2 * RosterRound
	// newsPerMessage keeps a message so small that it delays no other request between the nodes.
	newsPerMessage = 200

	// How long a node waits for members that do not respond.
	gossipTimeout   = RosterRound - time.Second
	handOverTimeout = 500 * time.Millisecond
)

// Peers is the part of *node.Node that a Roster uses.
type Peers interface {
	// HandleTopic registers the handler for the messages of other nodes.
	HandleTopic(topic string, handle func(message []byte) bool)
	// Broadcast sends messages to all other members.
	Broadcast(ctx context.Context, topic string, messages [][]byte)
	// Leads reports whether this node acts as the leader.
	Leads() bool
}

// rosterNews is a request or, if RoundsLeft is 0, a job with an empty list and its last replica. A
// message is a JSON array of them.
type rosterNews struct {
	Job string `json:"job"`
	Replica
	RoundsLeft  int `json:"rounds_left,omitempty"`
	EmptyRounds int `json:"empty_rounds,omitempty"`
}

// gossip sends the news of a round.
func (r *Roster) gossip(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, gossipTimeout)
	defer cancel()

	news := append(r.takeRequests(r.peers.Leads()), r.emptyLists()...)
	r.peers.Broadcast(ctx, rosterTopic, encodeNews(news))
}

// HandOver tells the other members which lists are empty. A node calls it when it stops, because a
// rolling restart can reach all nodes within one round.
func (r *Roster) HandOver(ctx context.Context) {
	news := r.emptyLists()
	if r.peers == nil || len(news) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	r.peers.Broadcast(ctx, rosterTopic, encodeNews(news))
}

// takeRequests returns the requests that this node must tell the others about, each only once.
func (r *Roster) takeRequests(leads bool) (news []rosterNews) {
	r.mu.Lock()
	defer r.mu.Unlock()

	cutoff := time.Now().Add(-maxNewsAge)
	for name, job := range r.jobs {
		for i := range job.ready {
			entry := &job.ready[i]
			if entry.receivedAt.After(cutoff) && (entry.askedHere || leads) {
				news = append(news, rosterNews{Job: name, Replica: entry.Replica, RoundsLeft: entry.roundsLeft})
			}
			entry.receivedAt = time.Time{}
		}
	}
	return news
}

// emptyLists returns the jobs that have lost their replicas.
func (r *Roster) emptyLists() (news []rosterNews) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for name, job := range r.jobs {
		if len(job.ready) == 0 {
			news = append(news, rosterNews{Job: name, Replica: job.last, EmptyRounds: job.emptyRounds})
		}
	}
	return news
}

// encodeNews divides news into messages.
func encodeNews(news []rosterNews) (messages [][]byte) {
	for chunk := range slices.Chunk(news, newsPerMessage) {
		message, _ := json.Marshal(chunk) // strings and integers always encode
		messages = append(messages, message)
	}
	return messages
}

// receive handles a message of another node. It ignores a damaged one.
func (r *Roster) receive(message []byte) (handled bool) {
	var news []rosterNews
	if json.Unmarshal(message, &news) != nil {
		return true
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	now := time.Now()
	for _, item := range news {
		switch {
		case item.LastSeen <= 0 || item.RoundsLeft < 0: // damaged
		case item.RoundsLeft > 0:
			r.add(item.Job, rosterEntry{Replica: item.Replica, roundsLeft: item.RoundsLeft, receivedAt: now})
		case r.jobs[item.Job] == nil && r.size < maxReplicas:
			r.insert(item.Job, &rosterJob{last: item.Replica, hasLoop: true, emptyRounds: item.EmptyRounds})
		}
	}
	return true
}
