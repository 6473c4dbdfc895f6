package io.github.doubledutch;

import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;

/** Sends HTTP requests that bypass the client under test. */
public final class RawHttp {
	private RawHttp() {}

	static String get(String url) {
		return send(HttpRequest.newBuilder(URI.create(url)));
	}

	public static String post(String url, String body) {
		return send(HttpRequest.newBuilder(URI.create(url)).header("Content-Type", "application/json")
				.POST(BodyPublishers.ofString(body)));
	}

	private static String send(HttpRequest.Builder request) {
		return HttpClient.newHttpClient().sendAsync(request.build(), BodyHandlers.ofString()).join().body();
	}
}
