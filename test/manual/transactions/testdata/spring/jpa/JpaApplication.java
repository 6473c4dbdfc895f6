package jpa;

import org.springframework.boot.autoconfigure.SpringBootApplication;

/** Has its own package, so that Spring Boot does not scan the whole class path for entities. */
@SpringBootApplication
public class JpaApplication {}
