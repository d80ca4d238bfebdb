//! Files as Windows saves them give the result of clean ones, or a message that names the cause.

use std::process::Command;

use crate::{BINARY, Fixture, refused};

/// Returns a text as Notepad saves it, and as Windows PowerShell does.
fn from_windows(text: &str) -> [Vec<u8>; 2] {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    [text.clone().into_bytes(), text.encode_utf16().flat_map(u16::to_le_bytes).collect()]
}

#[test]
fn produce_keeps_the_bytes_and_warns_unless_it_is_told_to_clean() {
    let fixture = Fixture::new();
    let [marked, wide] = from_windows("anna:tea\nben:zwölf");
    for topic in ["kept", "clean"] {
        fixture.topic(topic);
    }
    let said = fixture.run_with(&["produce", "kept"], &marked).ok().stderr;
    assert!(said.contains("line 1 begins with a byte-order mark") && said.contains("Windows line ends"), "{said}");
    assert_eq!(fixture.read("kept"), [&marked[..], b"\n"].concat());
    let said = fixture.run_with(&["produce", "kept", "--file", "-"], &wide).ok().stderr;
    assert!(said.contains("UTF-16") && said.contains("--clean-text"), "{said}");
    for input in [marked, wide] {
        for options in [["-K", ":"], ["--file", "-"]] {
            let said = fixture.run_with(&[&["produce", "clean", "--clean-text"][..], &options].concat(), &input).ok();
            assert!(!said.stderr.contains("warning"), "{}", said.stderr);
        }
    }
    let printed = fixture.text(&["consume", "clean", "--exit-at-end", "-f", "%k=%s|"]);
    assert_eq!(printed, "anna=tea|ben=zwölf|=anna:tea\nben:zwölf|".repeat(2));
    refused(&fixture.run_with(&["produce", "clean", "--clean-text"], b"zw\xf6lf\n"), 1, &["line 1", "not UTF-8"]);
}

#[test]
fn passwords_certificates_settings_and_profiles_are_read() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let run = |arguments: &[&str]| {
        let ran = Command::new(BINARY).args(arguments).env("XDG_CONFIG_HOME", folder.path()).output().unwrap();
        assert!(ran.status.success(), "{ran:?}");
        String::from_utf8(ran.stdout).unwrap()
    };
    let save = |name: &str, text: &str| {
        for (form, bytes) in from_windows(text).into_iter().enumerate() {
            std::fs::write(path(&format!("{name}.{form}")), bytes).unwrap();
        }
    };
    run(&["cert", "create", "localhost", "--dir", &path("")]);
    for name in ["authority.crt", "localhost.crt", "localhost.key"] {
        save(name, &std::fs::read_to_string(path(name)).unwrap());
    }
    save("password", "Grüße-2026-lang\n");
    let settings = [
        format!("tls.certificate={}", path("localhost.crt.1")),
        format!("tls.key={}", path("localhost.key.1")),
        format!("tls.authority={}", path("authority.crt.0")),
        format!("auth.first_password_file={}", path("password.0")),
        "auth.first_user=admin".to_owned(),
    ];
    let fixture = Fixture::with(&settings.iter().flat_map(|setting| ["--set", setting]).collect::<Vec<_>>());
    std::fs::write(path("password.clean"), "Grüße-2026-lang").unwrap();
    std::fs::write(path("password.ansi"), b"Gr\xfc\xdfe-2026-lang\r\n").unwrap();
    let as_admin = |ca: &str, password: &str, arguments: &[&str]| {
        let login = ["--user", "admin", "--ca", &path(ca), "--password-file", &path(password)];
        fixture.run(&[arguments, &login].concat())
    };
    crate::until("the first user exists", || {
        as_admin("authority.crt.0", "password.clean", &["user", "list"]).code == Some(0)
    });
    refused(
        &as_admin("authority.crt", "password.ansi", &["user", "list"]),
        2,
        &["password.ansi", "line 1 is not UTF-8"],
    );
    refused(&as_admin("password.0", "password.0", &["user", "list"]), 2, &["not in PEM"]);
    refused(&fixture.run(&["topic", "list"]), 4, &["requires TLS", "--ca"]);
    let said = as_admin("authority.crt.1", "password.1", &["acl", "allow", "admim", "read", "topic:t"]).ok().stderr;
    assert!(said.contains("no user 'admim' (did you mean 'admin'?)"), "{said}");

    save("node.toml", "[cluster]\nrack = \"zwölf\"\n");
    std::fs::create_dir(path("highwater")).unwrap();
    run(&["profile", "create", "prod", "--server", "127.0.0.1:1"]);
    let profiles = std::fs::read_to_string(path("highwater/profiles.toml")).unwrap();
    for (form, bytes) in from_windows(&profiles).into_iter().enumerate() {
        assert!(run(&["config", "--config", &path(&format!("node.toml.{form}"))]).contains("zwölf"));
        std::fs::write(path("highwater/profiles.toml"), bytes).unwrap();
        assert!(run(&["profile", "list"]).contains("prod"));
    }
}

#[test]
fn an_export_is_read_as_spreadsheets_save_it_or_is_refused() {
    let fixture = Fixture::new();
    fixture.topic("copy");
    let import = |input: &[u8]| fixture.run_with(&["produce", "copy", "--from-csv", "--new-time"], input);
    let export =
        "Partition,offset,time,key,value,headers\n0,0,2026-01-31T08:00:00Z,k,\"zwölf;\n\u{feff}x\",{}\n,,,,,\n";
    for delimiter in [",", ";", "\t"] {
        for input in from_windows(&export.replace(',', delimiter)) {
            import(&input).ok();
        }
    }
    refused(&import(export.replace('\n', "\r").as_bytes()), 1, &["line 1", "several rows"]);
    refused(&import(b""), 1, &["standard input", "empty"]);
    assert_eq!(fixture.read("copy"), "zwölf;\r\n\u{feff}x\n".repeat(6).as_bytes());
}
