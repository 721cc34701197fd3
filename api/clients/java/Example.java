import chronik.ApiClient;
import chronik.ApiException;
import chronik.api.*;
import chronik.model.*;
import java.io.File;
import java.io.FileInputStream;
import java.util.Map;

/** Uses the client that openapi-generator writes to ./client. See docs/guides/CLIENTS.md#generate-a-client. */
public class Example {
    static final String TOPIC = "orders-java", GROUP = "billing-java";

    public static void main(String[] args) throws Exception {
        var client = new ApiClient().setBasePath(System.getenv("CHRONIK_SERVER"));
        client.setSslCaCert(new FileInputStream(System.getenv("CHRONIK_CA")));

        // Exchange the password for a token.
        client.setUsername(System.getenv("CHRONIK_USER"));
        client.setPassword(System.getenv("CHRONIK_PASSWORD"));
        client.setBearerToken(new SecurityApi(client).logIn().execute().getToken());
        client.setUsername(null);
        client.setPassword(null);
        System.out.println("logged in as " + new SecurityApi(client).whoAmI().execute().getPrincipal());

        var topics = new TopicsApi(client);
        var spec = new TopicSpec().name(TOPIC).partitions(1);
        topics.createTopic(spec).execute();

        // Write a file as one binary record, then text and JSON in a batch.
        var produce = new ProduceApi(client);
        var written = produce.produceRecord(TOPIC).body(new File(args[0])).timestamp("1700000000000").execute();
        System.out.println("wrote at " + written.getTimestamp());
        var batch = new Batch()
            .addRecordsItem(new BatchRecord().value("grüße"))
            .addRecordsItem(new BatchRecord().json(Map.of("total", 42)));
        System.out.println("failed " + produce.produceBatch(TOPIC, batch).execute().getFailed());

        for (var record : new ConsumeApi(client).readTopic(TOPIC).timestamp("2023-01-01").execute().getRecords()) {
            System.out.println("read " + record.getOffset() + " " + record.getEncoding() + " " + record.getValue());
        }

        // Poll as a group member. Then write a result and acknowledge the poll in one transaction.
        var groups = new GroupsApi(client);
        var poll = new GroupPoll().addTopicsItem(TOPIC);
        GroupPage page;
        do {
            page = groups.pollGroup(GROUP, poll).execute();
            poll.member(page.getMember());
        } while (page.getRecords().isEmpty());
        new TransactionsApi(client).runTransaction(new TransactionRequest()
            .addProduceItem(new TransactionRecord().topic(TOPIC).value("billed"))
            .commit(new TransactionCommit().ack(page.getAck()))).execute();
        System.out.println("committed " + groups.groupOffsets(GROUP).execute().getOffsets().get(0).getOffset());

        try {
            topics.createTopic(spec).execute();
        } catch (ApiException failure) {
            var problem = Problem.fromJson(failure.getResponseBody());
            System.out.println("error " + problem.getStatus() + " " + problem.getCode());
        }
        client.getHttpClient().connectionPool().evictAll(); // or an idle HTTP/2 connection keeps the JVM alive
    }
}
