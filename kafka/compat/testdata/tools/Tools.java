import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.reflect.InvocationTargetException;
import java.util.Arrays;

import org.apache.kafka.common.utils.Exit;

/**
 * Runs several of Kafka's tools in one JVM. Each line of the input is a main class and its arguments.
 * A line of dashes ends the output of each.
 */
public class Tools {
    /** Ends a tool instead of the JVM. It is an Error so that the tools do not catch it. */
    static class Exited extends Error {
        Exited(int status) {
            super(status == 0 ? "" : "exit status " + status);
        }
    }

    public static void main(String[] args) throws Exception {
        Exit.setExitProcedure((status, message) -> {
            throw new Exited(status);
        });
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            try {
                Class.forName(words[0]).getMethod("main", String[].class).invoke(null, (Object) Arrays.copyOfRange(words, 1, words.length));
            } catch (InvocationTargetException e) {
                System.out.println(e.getCause().getMessage());
            }
            System.out.println("--------");
        }
        Runtime.getRuntime().halt(0);
    }
}
