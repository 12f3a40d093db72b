//! Names that earlier releases exported. See `docs/about/compatibility.md`.

impl crate::Stormglass {
    #[doc(hidden)]
    #[deprecated(note = "use `locate`")]
    pub fn beside_us(purpose: &str) -> std::io::Result<Self> {
        Self::locate(purpose)
    }
}
