package jpa;

import org.springframework.data.jpa.repository.JpaRepository;

/** The rows of the guide's table. */
public interface Counters extends JpaRepository<Counter, Integer> {}
