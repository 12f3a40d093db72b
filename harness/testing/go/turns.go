package stormglass

import (
	"fmt"
	"strings"
	"sync"
	"time"
)

const (
	turnPoll = 10 * time.Millisecond
	// Reading all stacks stops the program briefly, so it is rare.
	pollsPerDeadlockCheck = 100
)

// turns gives a deployment to one test at a time. Unlike a mutex, it reports the usual deadlocks.
type turns struct {
	mutex  sync.Mutex
	holder *holder
}

type holder struct{ test, goroutine string }

func (t *turns) take(test string) error {
	caller := &holder{test: test, goroutine: currentGoroutine()}
	for polls := 1; ; polls++ {
		current := t.offer(caller)
		switch {
		case current == caller:
			return nil
		case strings.HasPrefix(test+"/", current.test+"/"):
			return fmt.Errorf("%s has this deployment already; call Begin once, in a test or in its subtests", current.test)
		case polls%pollsPerDeadlockCheck == 0 && waitsInParallel(current.goroutine):
			return fmt.Errorf("%s holds this deployment while it is paused; call t.Parallel before Begin", current.test)
		}
		time.Sleep(turnPoll)
	}
}

func (t *turns) offer(caller *holder) *holder {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	if t.holder == nil {
		t.holder = caller
	}
	return t.holder
}

func (t *turns) release() {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.holder = nil
}
